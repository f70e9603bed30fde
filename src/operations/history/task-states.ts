/** The history's view of tasks, in which events and kept failures are corrected by what the other sources show. */
import { basisOf, Findings, type Finding } from '../../features/history/findings.ts';
import type { HistoryState, TaskRecord } from '../../features/history/record.ts';
import { Roster } from '../../features/history/roster.ts';
import { explained, type StateReason } from '../../features/history/verdict.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import type { Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { taskInRoster } from './departed-workers.ts';
import type { CheckerPorts, StateChecker } from '../state/reconcile.ts';
import { withFailure, withFindings } from '../../features/history/task-view.ts';
import type { HistoryReaders } from '../../features/history/coverage.ts';

/** Maximum time that a reader of the history waits for a check. */
const MAX_CHECK_SECONDS = 10;

export class TaskStates {
  readonly roster: Roster;
  readonly #ports: () => OperationsPorts;
  readonly #readers: HistoryReaders;
  readonly #findings: Findings;
  #checker: Promise<StateChecker> | undefined;
  /** Number of readers that wait for a check. */
  #waiting = 0;
  /** Set in a manager. Other processes only read, and keep their findings to themselves. */
  #watching: AbortSignal | undefined;

  constructor(ports: () => OperationsPorts, readers: HistoryReaders) {
    this.#ports = ports;
    this.#readers = readers;
    this.#findings = new Findings(readers.redis, readers.keys);
    this.roster = new Roster(readers.redis, readers.keys);
  }

  /** Reads the new findings. Call it after the events have been read. */
  refresh(): Promise<void> {
    return this.#findings.refresh((id) => this.#readers.recorded.get(id) !== undefined);
  }

  /** Increases whenever a task changes. */
  get revision(): number {
    return this.#readers.recorded.revision + this.#readers.failures.revision + this.#findings.revision;
  }

  get(id: string): TaskRecord | undefined {
    const [recorded, failure] = [this.#readers.recorded.get(id), this.#readers.failures.all.get(id)];
    const findings = recorded === undefined ? [] : this.#findings.of(recorded);
    if (failure !== undefined) return withFailure(failure, recorded, findings);
    return recorded && withFindings(recorded, findings);
  }

  *[Symbol.iterator](): Generator<TaskRecord> {
    const { recorded, failures } = this.#readers;
    for (const task of recorded) if (!failures.all.has(task.id)) yield withFindings(task, this.#findings.of(task));
    for (const id of failures.all.keys()) yield this.get(id) as TaskRecord;
  }

  async past(isRecording: boolean): Promise<Past> {
    const { gaps } = this.#readers.recorded;
    const workers = await this.roster.read();
    return {
      workers,
      task: (id) => this.get(id) ?? taskInRoster(workers, id),
      tasks: () => this,
      hasGap: (fromMs, toMs) =>
        (toMs === undefined && !isRecording) ||
        gaps.some((gap) => gap.toMs >= fromMs && gap.fromMs <= (toMs ?? Infinity)),
    };
  }

  /** Checks the quiet tasks, unless a manager does that. */
  async checkAll(): Promise<void> {
    const { redis, keys, recorded } = this.#readers;
    if (this.#isWatching() || recorded.sinceMs === null || (await redis.command('EXISTS', keys.watcher)) === 1) return;
    await this.#check((checker) => checker.checkDue());
  }

  async checkOne(id: string): Promise<void> {
    const task = this.get(id);
    if (task !== undefined && task.state !== 'SUCCESS' && task.state !== 'FAILURE')
      await this.#check((checker) => checker.checkOne(task));
  }

  /**
   * Runs an operator's action that causes no event, and notes the state in which it leaves the task.
   * @param act - throws or returns false if it has not changed the task
   */
  async noteAction<T>(id: string, state: HistoryState, reason: StateReason, act: () => Promise<T>): Promise<T> {
    const [basis, atMs] = [this.#basisOf(id), Date.now()];
    const done = await act();
    if (basis === null || done === false) return done;
    const finding = { id, basis, state, ...explained(reason), worker: null, atMs, foundAtMs: atMs };
    this.#findings.remember(finding);
    await this.#store([finding]).catch((error: unknown) => this.#warn(error));
    return done;
  }

  /** Makes this process one that stores its findings for all readers, until the signal aborts. */
  watchPorts(signal: AbortSignal): CheckerPorts {
    this.#watching = signal;
    return this.#checkerPorts(withGuard(this.#ports(), () => signal.throwIfAborted()));
  }

  /** The history stays readable if another source fails or is slow, such as the result backend. */
  async #check(run: (checker: StateChecker) => Promise<void>): Promise<void> {
    const throwIfAbandoned = (): void => {
      if (this.#waiting === 0) throw new Error('nobody waits for this check');
    };
    this.#checker ??= import('./on-demand.ts').then(
      ({ StateChecker }) => new StateChecker(this.#checkerPorts(withGuard(this.#ports(), throwIfAbandoned))),
    );
    let problem: unknown = `checking them took more than ${MAX_CHECK_SECONDS} seconds`;
    this.#waiting += 1;
    const checking = this.#checker.then(run).then(
      () => (problem = null),
      (error: unknown) => (problem = error),
    );
    await withTimeout(MAX_CHECK_SECONDS * 1000, checking);
    this.#waiting -= 1;
    if (problem !== null) this.#warn(problem);
  }

  #checkerPorts(operations: OperationsPorts): CheckerPorts {
    return {
      operations,
      tasks: this,
      basisOf: (id) => this.#basisOf(id),
      fieldOf: (id) => this.#readers.recorded.fieldOf(id),
      onFindings: async (findings) => {
        for (const finding of findings) this.#findings.remember(finding);
        if (this.#isWatching()) await this.#store(findings);
      },
    };
  }

  #isWatching(): boolean {
    return this.#watching?.aborted === false;
  }

  #basisOf(id: string): string | null {
    const task = this.#readers.recorded.get(id);
    return task === undefined ? null : basisOf(task);
  }

  #store(findings: readonly Finding[]): Promise<void> {
    const sinceMs = this.#readers.recorded.sinceMs ?? 0;
    return this.#findings.store(findings, sinceMs, this.#ports().config.celeriacHistoryMaxAge);
  }

  #warn(error: unknown): void {
    this.#ports().logger.warn(`The history may show outdated states: ${String(error)}`);
  }
}

/** These ports open connections on demand, which work that is still in progress must not do once the app has closed. */
function withGuard(ports: OperationsPorts, throwIfEnded: () => void): OperationsPorts {
  const guarded =
    <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>) =>
    async (...args: Args): Promise<Result> => {
      throwIfEnded();
      return call(...args);
    };
  return { ...ports, past: guarded(ports.past), backend: guarded(ports.backend), broadcast: guarded(ports.broadcast) };
}
