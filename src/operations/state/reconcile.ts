/**
 * Stage 4: corrects the history for tasks whose events have stopped. Events can be lost, and some outcomes have none,
 * so such a task is surveyed. If the verdict contradicts its events, that is a finding.
 */
import type { Finding } from '../../features/history/findings.ts';
import { isRunning, OPEN_STATES, type TaskRecord } from '../../features/history/record.ts';
import { isSameVerdict } from '../../features/history/verdict.ts';
import { Fleet } from '../base/fleet.ts';
import { ABSENT_STATES } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { survey, type Surveyed } from './survey.ts';
import { SuspendedTasks } from './suspended-tasks.ts';

export interface CheckerPorts {
  readonly operations: OperationsPorts;
  /** The history's tasks as of its last refresh. `revision` changes whenever they do. */
  readonly tasks: Iterable<TaskRecord> & { readonly revision: number; get(id: string): TaskRecord | undefined };
  /** Returns the basis of a finding for the task's present events, or null if it has none. */
  readonly basisOf: (taskId: string) => string | null;
  /** Returns the field of a suspended task's message in `unacked`, if an event has reported it. */
  readonly fieldOf: (taskId: string) => string | undefined;
  readonly onFindings: (findings: readonly Finding[]) => Promise<void>;
}

/** Time without an event after which a task is checked. Most tasks have finished by then. */
export const QUIET_MS = 2000;
/** After a search in Redis, the next one waits this many times as long as it took, which bounds the load on Redis. */
const SEARCH_PAUSE_FACTOR = 20;

/** Tasks are checked in two lanes, so that a backlog of waiting tasks does not delay the running ones. */
interface Lane {
  readonly maxTasks: number;
  /** Maximum number of messages to scan in each list. */
  readonly maxMessages: number;
  notBefore: number;
}

export class StateChecker {
  readonly #ports: CheckerPorts;
  readonly #running: Lane = { maxTasks: 1000, maxMessages: 100_000, notBefore: 0 };
  readonly #others: Lane = { maxTasks: 5000, maxMessages: 20_000, notBefore: 0 };
  /** Time of the last check, by task id. */
  readonly #checkedAt = new Map<string, number>();
  readonly #suspended: SuspendedTasks;
  /** The tasks that may need a check, except those in `#suspended`. */
  #checkable: readonly TaskRecord[] = [];
  #revision: number | undefined;

  constructor(ports: CheckerPorts) {
    this.#ports = ports;
    this.#suspended = new SuspendedTasks(ports.operations, ports.fieldOf);
  }

  /** Checks the tasks that are due. Each is checked less often the longer it has been quiet. */
  async checkDue(): Promise<void> {
    this.#sortTasks();
    const tasks = [...this.#checkable, ...(await this.#suspended.doubtful())];
    const now = Date.now();
    const running: string[] = [];
    const others: string[] = [];
    for (const task of tasks) {
      const last = this.#checkedAt.get(task.id);
      if (!isDue(task, last, now, maxPauseOf(task))) continue;
      (isRunning(task) || last === 0 ? running : others).push(task.id);
    }
    await Promise.all([this.#checkIn(this.#running, running), this.#checkIn(this.#others, others)]);
  }

  /** Checks a task that a caller has requested by id, unless it was checked a moment ago. */
  async checkOne(task: TaskRecord): Promise<void> {
    const maxPause = isRunning(task) ? QUIET_MS : 15_000;
    if (isCheckable(task) && isDue(task, this.#checkedAt.get(task.id), Date.now(), maxPause))
      await this.#check([task.id], this.#running.maxMessages);
  }

  /** Makes tasks due at once, because their worker has left or returned. */
  expedite(ids: Iterable<string>): void {
    for (const id of ids) this.#checkedAt.set(id, 0);
  }

  /** Most tasks have ended, so the history is searched for the others only after it has changed. */
  #sortTasks(): void {
    const { tasks: all } = this.#ports;
    if (this.#revision === all.revision) return;
    this.#revision = all.revision;
    const tasks: TaskRecord[] = [];
    for (const task of all) if (isCheckable(task)) tasks.push(task);
    for (const id of this.#checkedAt.keys()) if (!isCheckable(all.get(id))) this.#checkedAt.delete(id);
    this.#checkable = this.#suspended.adopt(tasks);
  }

  async #checkIn(lane: Lane, due: string[]): Promise<void> {
    if (due.length === 0 || performance.now() < lane.notBefore) return;
    const lastCheck = (id: string): number => this.#checkedAt.get(id) ?? 1;
    const ids = due.sort((a, b) => lastCheck(a) - lastCheck(b)).slice(0, lane.maxTasks);
    const searchMs = await this.#check(ids, lane.maxMessages);
    lane.notBefore = performance.now() + searchMs * SEARCH_PAUSE_FACTOR;
  }

  /** Returns the time that the searches took. */
  async #check(ids: readonly string[], maxCount: number): Promise<number> {
    const { operations, basisOf, onFindings } = this.#ports;
    const bases = new Map(ids.map((id) => [id, basisOf(id)]));
    for (const id of ids) this.#checkedAt.set(id, Date.now());
    const { surveyed, searchMs } = await survey(operations, await Fleet.open(operations), ids, { maxCount });
    for (const each of surveyed.values()) this.#suspended.learn(each);
    const findings = [...surveyed].flatMap(([id, each]) => {
      const basis = basisOf(id);
      // An event that has arrived in the meantime is newer than the evidence.
      return basis === null || basis !== bases.get(id) ? [] : (findingOf(each, basis) ?? []);
    });
    await onFindings(findings);
    return searchMs;
  }
}

function isCheckable(task: TaskRecord | undefined): boolean {
  return task !== undefined && (OPEN_STATES.has(task.state) || ABSENT_STATES.has(task.state));
}

function maxPauseOf(task: TaskRecord): number {
  const { state } = task;
  if (isRunning(task)) return 10_000;
  if (state === 'PAUSED') return 30_000;
  return state === 'IGNORED' || state === 'LOST' || state === 'REJECTED' ? Infinity : 300_000;
}

function isDue(task: TaskRecord, checkedAt: number | undefined, now: number, maxPauseMs: number): boolean {
  const quietSince = task.recordedAtMs ?? task.atMs;
  if (checkedAt === undefined || checkedAt < quietSince) return Math.abs(now - quietSince) >= QUIET_MS;
  return now - checkedAt >= Math.max(QUIET_MS, Math.min((checkedAt - quietSince) / 2, maxPauseMs));
}

/** Returns null if the verdict adds nothing to what the history shows. */
function findingOf({ verdict, evidence }: Surveyed, basis: string): Finding | null {
  const { id, stored, report, purgedAtMs, task, past } = evidence;
  if (verdict === null || task === undefined) return null;
  const { state, reason, note } = verdict;
  const foundAtMs = Date.now();
  const confirmsRun = note === null && report?.place === 'running' && past.hasGap(task.recordedAtMs ?? 0, foundAtMs);
  if (isSameVerdict(verdict, task) && !confirmsRun) return null;
  const isStored = state === stored.state;
  const knownAtMs = isStored ? stored.doneAtMs : reason === 'purged' ? purgedAtMs : null;
  const atMs = Math.round(Math.min(knownAtMs ?? foundAtMs, foundAtMs));
  const error = isStored && stored.exception !== null && { exception: stored.exception };
  return { id, basis, ...verdict, atMs, foundAtMs, ...error };
}
