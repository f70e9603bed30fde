/** Decides what one start of a step does: it replays what an earlier run has stored, or else makes attempts. */
import { IllegalStateError, TimeoutError } from '../../../../errors.ts';
import { partsOf } from '../../../../tasks/context/context.ts';
import { isPause, isRetry } from '../../../../tasks/outcome/predicates.ts';
import { pause } from '../../../../util/async/sleep.ts';
import { endOfTurn } from '../../../../util/async/turns.ts';
import type { Rank } from '../../store/format/journal-fields.ts';
import type { StoredValues } from '../lists/stored-values.ts';
import { FunctionResults } from '../outcomes/function-results.ts';
import { ReplayOrder } from '../outcomes/replay-order.ts';
import type { StandIns } from '../outcomes/stand-ins.ts';
import { StepFailures } from '../outcomes/step-failures.ts';
import { saveMarks } from '../outcomes/step-result.ts';
import { isBareRetry, lastMoveOf } from '../outcomes/timeouts.ts';
import type { Block } from '../tree/block.ts';
import { ChildCalls } from '../waits/child-calls.ts';
import type { OpenWaits } from '../waits/open-waits.ts';
import { deletedError, duplicateError, interrupting, rethrow } from './refusals.ts';
import type { Forgets } from './run-exit.ts';
import type { StartGate } from './start-gate.ts';
import { StepAttempt, type AttemptParts } from './step-attempt.ts';
import type { StepSite } from './step-record.ts';

/** Begins the name of the point at which a test pauses its job for a call. */
export const CALL_POINT = 'call ';
/** How often a step that waits in its slot looks for a pause or a hand-over. */
const STOP_CHECK_MS = 500;

export type StepRunnerPorts = Pick<AttemptParts, 'task' | 'journal' | 'pausePoint'>;

export interface StepStart extends StepSite {
  /** True if `parent` may only stand in for a block that is unknown. */
  readonly isLost: boolean;
  /** Returns the interruption, or the end of the run, that keeps the step from making an attempt. */
  readonly obstacle: () => unknown;
  /** Called if the step has no stored outcome, before its first attempt in this run. */
  readonly onAttempt: () => void;
  readonly gate: StartGate;
}

export class StepRunner {
  readonly #parts: AttemptParts;
  readonly #standIns: StandIns;
  /** A bare retry answers no timeout up to this order: it came from a later list, or in the middle of the replay. */
  #lastUnanswered = 0;

  constructor(ports: StepRunnerPorts, waits: OpenWaits, values: StoredValues, standIns: StandIns) {
    const { task, journal } = ports;
    this.#standIns = standIns;
    this.#parts = {
      ...ports,
      waits,
      children: new ChildCalls(task, journal, waits),
      failures: new StepFailures(task, journal),
      results: new FunctionResults(task, journal, values),
      replays: new ReplayOrder(task, journal),
    };
  }

  /** Returns the step's encoded result. */
  async resultOf(start: StepStart): Promise<string> {
    const { task, journal, children, failures, replays } = this.#parts;
    const { name, work, parent } = start;
    // It is read before any await, so that steps that start together all run.
    const obstacle = start.obstacle();
    if (work.kind === 'call' && work.signature !== undefined) await children.check(name, work.signature);
    await journal.load();
    if (!replays.isPlanned) replays.plan(this.#failuresOf.bind(this));
    this.#standIns.reach(name);
    const refusal = this.#refusal(start);
    if (refusal !== undefined) throw interrupting(parent, refusal);
    const item = parent.nearest('item')?.path;
    const storedItem = journal.notes('item').get(name) ?? item;
    // A queue can give a step another context in each run. Only the latest tells which items may own it (item-steps.ts).
    if (storedItem !== item)
      journal.saveNote('item', name, parent.hasReturned ? undefined : item).catch(() => undefined);
    if (task.isCapturing && work.kind !== 'step') await this.#adoptSupplied(start, obstacle);
    const failure =
      work.kind === 'call'
        ? children.replay(work)
        : failures.replay(name, (className, order) =>
            this.#standIns.note(className, { name, parent, order }, this.#failuresOf.bind(this)),
          );
    const stored = journal.results.get(name);
    if (failure !== undefined || stored !== undefined) {
      await replays.replay(name, failure?.rank ?? journal.rankOf(name), storedItem);
      failures.noteHandled();
      if (failure === undefined) return stored as string;
      parent.noteFailedStep(name);
      // A deploy has added the default since, or a test has supplied the timeout.
      if (work.kind === 'value' && work.fallback !== undefined && failure.error instanceof TimeoutError)
        return saveMarks(journal, name, work.fallback);
      throw failure.error;
    }
    if (obstacle !== undefined) return rethrow(obstacle);
    const checking = this.#standIns.beforeAttempt(name, parent);
    if (checking !== undefined) await checking;
    const reason = checking && (this.#standIns.refusal ?? start.obstacle());
    if (reason !== undefined) throw reason as unknown;
    task.throwIfAborted();
    start.onAttempt();
    // The call may be running, so the function must not do its work again.
    const isCall = work.kind === 'step' && children.isOpen(name);
    const step: StepSite = isCall
      ? { ...start, work: { kind: 'call', name, signature: undefined, untilMs: null } }
      : start;
    const { lastOrder } = journal;
    try {
      for (;;) {
        if (work.kind === 'step' && work.retry !== undefined) await this.#awaitRetry(start);
        const held = start.gate.pass(name, start.activity);
        if (held !== undefined) await held;
        const result = await new StepAttempt(this.#parts, step).run();
        if (result !== undefined) return result;
      }
    } catch (error) {
      if (isPause(error) || partsOf(task).controller.signal.aborted)
        this.#standIns.noteStopped(name, parent, lastOrder);
      throw error;
    }
  }

  /** Returns what the handler gets for an encoded result. */
  decode(name: string, text: string, parent: Block): unknown {
    const { journal, results } = this.#parts;
    return results.decode(name, text, (className) =>
      this.#standIns.note(className, { name, parent, order: journal.rankOf(name).order }, this.#failuresOf.bind(this)),
    );
  }

  /** Runs a list or cursor, which counts as a start after the timeouts so far. */
  async loop<Result>(run: () => Promise<Result>): Promise<Result> {
    const { journal, failures } = this.#parts;
    const { lastOrder } = journal;
    const noting = failures.noteStart();
    if (noting !== undefined) await noting;
    try {
      return await run();
    } catch (error) {
      if (isRetry(error)) this.#lastUnanswered = Math.max(this.#lastUnanswered, lastOrder);
      throw error;
    }
  }

  /** Lets the errors so far outlast a hand-over. A later one may come from a `finally` that has closed what its step uses. */
  keepFailures(): void {
    this.#parts.failures.noteHandled();
  }

  /** Call this when the handler has ended, and so asks for no further outcome. */
  endReplay(): void {
    this.#lastUnanswered = Math.max(this.#lastUnanswered, this.#parts.replays.release());
  }

  /** Makes the next run start failed steps anew. @param thrown - the error that ends this run */
  async forget(which: Forgets, thrown: unknown): Promise<void> {
    const { journal, failures, children } = this.#parts;
    if (thrown !== undefined && thrown === this.#standIns.refusal) return this.#standIns.keepErrors();
    await this.#standIns.saveStopped(which === 'unhandled' ? failures.hasUnhandled : which !== 'nothing');
    if (which === 'nothing') return;
    if (which === 'unhandled') return failures.forgetUnhandled();
    const names = [...journal.notes('failures').keys()];
    const answersAfter = isBareRetry(thrown) ? Math.max(this.#lastUnanswered, lastMoveOf(journal)) : Infinity;
    const reopened = failures.reopened(thrown, names, answersAfter);
    await Promise.all([failures.forget(names, reopened), which === 'all' && children.forget()]);
  }

  /** Returns the stored failures that the starts of a step throw in this run. */
  #failuresOf(name: string): readonly Rank[] {
    return [...this.#parts.failures.storedOf(name), ...this.#parts.children.failedOf(name)];
  }

  /** A test supplies the outcomes of a wait without its kind or arguments. Adds what a worker would have stored. */
  async #adoptSupplied({ name, work, activity, gate }: StepStart, obstacle: unknown): Promise<void> {
    const { journal, children } = this.#parts;
    // The result of a call and a sent value have passed JSON.
    if (journal.stepOf(name)?.kind === undefined) await journal.saveNote('marks', name, undefined);
    const index = work.kind === 'call' ? await children.noteArguments(work) : undefined;
    // A worker runs the handler again after a call.
    if (index !== undefined && obstacle === undefined)
      await gate.pass(`${CALL_POINT}${index + 1} of "${name}"`, activity);
  }

  /** Waits until the next attempt of a step is due, if one has failed. Unless the run keeps its slot, that is a wait like a sleep. */
  async #awaitRetry(start: StepStart): Promise<void> {
    const { task, journal, waits, pausePoint } = this.#parts;
    const { name, activity, obstacle, gate } = start;
    const untilMs = journal.notes('retry').get(name)?.atMs;
    if (untilMs === undefined) return;
    activity.onAbandon = undefined;
    const keepsSlot = await this.#keepsSlot(start, untilMs - Date.now());
    while (Date.now() < untilMs && !task.isCapturing && !gate.isCold) {
      throwIfDefined(obstacle());
      await pausePoint();
      if (!keepsSlot) break;
      // The step counts as work meanwhile, so it is neither suspended nor abandoned.
      await pause(Math.min(Math.max(0, untilMs - Date.now()), STOP_CHECK_MS), task.signal);
    }
    // Attempts without a delay must not block the worker.
    if (task.isCapturing || Date.now() >= untilMs) await endOfTurn();
    else await waits.wait(activity, { name, kind: 'sleep', untilMs, isRetry: true });
    throwIfDefined(obstacle());
    task.throwIfAborted();
  }

  async #keepsSlot({ name, activity }: StepStart, delayMs: number): Promise<boolean> {
    const { task, journal, waits } = this.#parts;
    const { runtime, run } = partsOf(task);
    // Endless retries must not hold up an error or a snooze beside them.
    if (delayMs <= 0 || run === undefined || waits.staysInMemory || activity.isDraining) return false;
    const attemptMs = (journal.stepOf(name)?.duration ?? 0) * 1000;
    return (await runtime.hasRoom?.(run, { delayMs, attemptMs }).catch(() => false)) === true;
  }

  /** Returns an error if the stored data under this name belongs to another step. */
  #refusal({ name, work, parent, isLost }: StepStart): Error | undefined {
    const { task, journal, children } = this.#parts;
    const item = parent.nearest('item')?.path;
    const isOwn = (journal.notes('owner').get(name) ?? parent.path) === parent.path;
    if (!isOwn || (!isLost && (journal.notes('item').get(name) ?? item) !== item)) return duplicateError(name);
    // Items may share a name, as when a cursor reads a row again.
    if (item === undefined && journal.deleted.has(name)) return deletedError(name);
    const record = work.kind === 'value' && !task.isCapturing ? journal.stepOf(name) : undefined;
    // Any stored result would pass for an approval.
    if (record?.state === 'completed' && record.kind !== 'value')
      return new IllegalStateError(
        `step "${name}" waits for a value, but has finished as another kind of step in an earlier run. Give it a new name`,
      );
    return work.kind === 'call' ? children.mismatch(work) : undefined;
  }
}

function throwIfDefined(reason: unknown): void {
  if (reason !== undefined) throw reason as unknown;
}
