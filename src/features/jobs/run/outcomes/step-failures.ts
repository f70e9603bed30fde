/**
 * Makes a replay take the same path after a step has thrown: the nth start of a step throws its nth stored error without
 * running, and a further start runs it. waits/child-calls.ts does the same for calls. timeouts.ts says which errors outlast a retry.
 */
import type { CoreApp } from '../../../../client/app.ts';
import { resumedIds } from '../../../../protocol/job-message.ts';
import { warnOnce } from '../../../../log/warn-once.ts';
import { partsOf, type TaskContext } from '../../../../tasks/context/context.ts';
import type { ResolvedTaskOptions } from '../../../../tasks/options/table.ts';
import type { TaskRequest } from '../../../../tasks/outcome/request.ts';
import type { Attempt, Rank, StepFailure } from '../../store/format/journal-fields.ts';
import type { Journal } from '../journal/journal.ts';
import type { OnUnknownClass } from '../lists/stored-values.ts';
import { restoreError, storeError, type ErrorClass } from './stored-error.ts';
import { causesOf, timeoutOf } from './timeouts.ts';

/** The error with which an earlier run has seen this start of a step end. */
export interface Replay {
  readonly error: unknown;
  readonly rank: Rank;
}

export class StepFailures {
  readonly #task: TaskContext;
  readonly #journal: Journal;
  /** The number of errors that each step has thrown in this run. */
  readonly #thrown = new Map<string, number>();
  /** The steps that have failed in this run since the last start of a step. */
  readonly #unhandled = new Set<string>();
  /** The steps that have thrown a timeout in this run, after which nothing has started. */
  readonly #timedOut = new Set<string>();
  /** The orders of the timeouts that this run has thrown, by their errors. */
  readonly #timeouts = new WeakMap<object, Set<number | undefined>>();

  constructor(task: TaskContext, journal: Journal) {
    this.#task = task;
    this.#journal = journal;
  }

  /** Call this once for each start. Returns undefined if the step must run, or return its result. */
  replay(name: string, onUnknown: (className: string, order?: number) => void): Replay | undefined {
    const index = this.#thrown.get(name) ?? 0;
    const failure = this.storedOf(name)[index];
    if (failure === undefined) return undefined;
    this.#thrown.set(name, index + 1);
    const error = replayError(this.#task, `step "${name}" threw`, failure.error, (className) =>
      onUnknown(className, failure.order),
    );
    this.#noteThrown(name, failure, error);
    return { error, rank: failure };
  }

  /** Returns the failures that the starts of a step throw in this run. */
  storedOf(name: string): readonly StepFailure[] {
    const isKept = (failure: StepFailure): boolean =>
      timeoutOf(failure) === 'passed' || isOfAttempt(failure, this.#task.request);
    return this.#journal.notes('failures').get(name)?.filter(isKept) ?? [];
  }

  get hasUnhandled(): boolean {
    return this.#unhandled.size > 0;
  }

  noteHandled(): void {
    this.#unhandled.clear();
  }

  /** Call this before the work of a step or list. It is stored, because a later run may end before it has come this far. */
  noteStart(): Promise<unknown> | undefined {
    // `clear()` allocates even for an empty set, so the size is checked first.
    if (this.#unhandled.size > 0) this.#unhandled.clear();
    if (this.#timedOut.size === 0) return undefined;
    const passed = (failure: StepFailure): StepFailure =>
      failure.timeout === 'last' ? { ...failure, timeout: 'passed' } : failure;
    const writes = Array.from(this.#timedOut, (name) => this.#store(name, this.storedOf(name).map(passed)));
    this.#timedOut.clear();
    return Promise.all(writes);
  }

  save(name: string, error: unknown, rank: Rank, isTimeout: boolean): Promise<void> {
    const failure: StepFailure = {
      ...attemptOf(this.#task.request),
      ...rank,
      timeout: isTimeout ? 'last' : null,
      error: storeError(this.#task, error),
    };
    const failures = [...this.storedOf(name), failure];
    this.#thrown.set(name, failures.length);
    this.#unhandled.add(name);
    this.#noteThrown(name, failure, error);
    return this.#store(name, failures);
  }

  /**
   * Returns, for each of these steps that has one, the index of its first timeout that reopens.
   * @param thrown - the error that ends the run, or the step around these
   * @param answersAfter - the order after which that error answers the timeouts that this run has thrown
   */
  reopened(thrown: unknown, names: readonly string[], answersAfter = Infinity): Map<string, number> {
    if (names.length === 0) return new Map();
    const causes = new Set([...causesOf(thrown)].flatMap((cause) => [...(this.#timeouts.get(cause as object) ?? [])]));
    const indexes = names.map((name) => {
      // Without its record, the steps after it are not all known either.
      const answered = this.#journal.stepOf(name) === undefined ? 0 : (this.#thrown.get(name) ?? 0);
      const reopens = (failure: StepFailure, index: number): boolean =>
        timeoutOf(failure) === 'last' ||
        (timeoutOf(failure) === 'passed' &&
          (causes.has(failure.order) || (index < answered && (failure.order ?? 0) > answersAfter)));
      return [name, this.storedOf(name).findIndex(reopens)] as const;
    });
    return new Map(indexes.filter(([, index]) => index >= 0));
  }

  /** Makes the next start of these steps run them. @param reopened - if it is given, all other timeouts stay */
  async forget(names: readonly string[], reopened?: ReadonlyMap<string, number>): Promise<void> {
    await Promise.all(
      names.map((name) => {
        const earlier = reopened === undefined ? [] : this.storedOf(name).slice(0, reopened.get(name));
        const kept = earlier.filter((failure) => timeoutOf(failure) !== null);
        for (const known of [this.#thrown, this.#unhandled, this.#timedOut]) known.delete(name);
        return this.#store(name, kept);
      }),
    );
  }

  /** Forgets the errors after which no step has started. */
  async forgetUnhandled(): Promise<void> {
    await Promise.all(Array.from(this.#unhandled, (name) => this.#store(name, this.storedOf(name).slice(0, -1))));
  }

  #noteThrown(name: string, failure: StepFailure, error: unknown): void {
    const timeout = timeoutOf(failure);
    if (timeout === 'last') this.#timedOut.add(name);
    if (timeout === null || typeof error !== 'object' || error === null) return;
    // A step around the wait may throw the same error.
    this.#timeouts.getOrInsert(error, new Set()).add(failure.order);
  }

  #store(name: string, failures: readonly StepFailure[]): Promise<void> {
    return this.#journal.saveNote('failures', name, failures.length === 0 ? undefined : failures);
  }
}

export function attemptOf({ id, retries }: TaskRequest): Attempt {
  return { retries, parentId: id };
}

/**
 * Returns false for what happened before a retry, or before the job failed. A run normally forgets such failures as it
 * ends, but not if it ended before its first step, or was killed at its hard time limit.
 */
export function isOfAttempt(attempt: Attempt, { id, retries, headers }: TaskRequest): boolean {
  const { parentId = id } = attempt;
  // A job lists the paused jobs that it continues, but no failed one.
  return attempt.retries >= retries && (parentId === id || resumedIds(headers).includes(parentId));
}

/**
 * Returns the copy of a stored error, and warns of what it has lost.
 * @param source - such as `step "ship" threw`
 */
export function replayError(task: TaskContext, source: string, stored: unknown, onUnknown?: OnUnknownClass): unknown {
  return restoreError(task, stored, {
    known: knownClasses(task),
    onUnknown: (className) => {
      warnOnce(
        task,
        `a plain Error stands in for the ${className} that ${source} in an earlier run. If the handler checks the class, register it with app.errorClass()`,
        `unknown ${className}`,
      );
      onUnknown?.(className);
    },
    onLost: (property) =>
      warnOnce(
        task,
        `the handler reads "${property}" of an error that ${source}. It was not stored as it was, so the job may take another path. Catch the error inside the step, and return what you need`,
        `lost ${property}`,
      ),
  });
}

function knownClasses(task: TaskContext): ErrorClass[] {
  const options = partsOf(task).task.options as Partial<ResolvedTaskOptions>;
  const { throws = [], autoretryFor = [], dontAutoretryFor = [] } = options;
  const named = [...throws, ...autoretryFor, ...dontAutoretryFor].filter((kind) => typeof kind !== 'string');
  return [...((task.app as Partial<CoreApp> | undefined)?.errors?.classes ?? []), ...named];
}
