/**
 * Makes a replay take the same path after a step has thrown: the nth start of a step throws its nth stored error without
 * running, and a further start runs it. child-calls.ts does the same for calls.
 */
import type { CoreApp } from '../../../../client/app.ts';
import { resumedIds } from '../../../../protocol/job-message.ts';
import { warnOnce } from '../../../../protocol/values/emptied.ts';
import { partsOf, type TaskContext } from '../../../../tasks/context/context.ts';
import type { ResolvedTaskOptions } from '../../../../tasks/options/table.ts';
import type { TaskRequest } from '../../../../tasks/outcome/request.ts';
import type { Attempt, StepFailure } from '../../store/journal-fields.ts';
import type { Journal } from '../journal/journal.ts';
import { restoreError, storeError, type ErrorClass } from './stored-error.ts';

/** The error with which an earlier run has seen this start of a step end. */
export interface Replay {
  readonly error: unknown;
  readonly order: number | undefined;
}

export class StepFailures {
  readonly #task: TaskContext;
  readonly #journal: Journal;
  /** The number of errors that each step has thrown in this run. */
  readonly #thrown = new Map<string, number>();
  /** The steps that have failed in this run since the last start of a step. */
  readonly #unhandled = new Set<string>();

  constructor(task: TaskContext, journal: Journal) {
    this.#task = task;
    this.#journal = journal;
  }

  /** Call this once for each start. Returns undefined if the step must run, or return its result. */
  replay(name: string): Replay | undefined {
    const index = this.#thrown.get(name) ?? 0;
    const failure = this.#failuresOf(name)[index];
    if (failure === undefined) return undefined;
    this.#thrown.set(name, index + 1);
    const task = this.#task;
    const error = restoreError(task, failure.error, {
      known: knownClasses(task),
      onUnknown: (className) =>
        warnOnce(
          task,
          `a step threw ${className} in an earlier run, and now throws a plain Error in its place. If the handler checks the class, register it with app.errorClass()`,
        ),
      onLost: (property) =>
        warnOnce(
          task,
          `the handler reads "${property}" of an error that step "${name}" threw in an earlier run. It was not stored as it was, so this run may take another path. Catch the error inside the step, and return what you need`,
          `lost ${property}`,
        ),
    });
    return { error, order: failure.order };
  }

  noteStart(): void {
    this.#unhandled.clear();
  }

  save(name: string, error: unknown, order: number): Promise<void> {
    const { request } = this.#task;
    const failures = [
      ...this.#failuresOf(name),
      { ...attemptOf(request), order, error: storeError(this.#task, error) },
    ];
    this.#thrown.set(name, failures.length);
    this.#unhandled.add(name);
    return this.#journal.saveNote('failures', name, failures);
  }

  /** Makes the next start of these steps run them. @param names - by default, all steps */
  async forget(names: Iterable<string> = this.#journal.notes('failures').keys()): Promise<void> {
    await Promise.all(
      Array.from(names, (name) => {
        this.#thrown.delete(name);
        this.#unhandled.delete(name);
        return this.#journal.saveNote('failures', name, undefined);
      }),
    );
  }

  /** Forgets the errors after which no step has started. */
  async forgetUnhandled(): Promise<void> {
    await Promise.all(
      Array.from(this.#unhandled, (name) =>
        this.#journal.saveNote('failures', name, this.#failuresOf(name).slice(0, -1)),
      ),
    );
  }

  #failuresOf(name: string): readonly StepFailure[] {
    return (
      this.#journal
        .notes('failures')
        .get(name)
        ?.filter((failure) => isOfAttempt(failure, this.#task.request)) ?? []
    );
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

function knownClasses(task: TaskContext): ErrorClass[] {
  const {
    throws = [],
    autoretryFor = [],
    dontAutoretryFor = [],
  } = partsOf(task).task.options as Partial<ResolvedTaskOptions>;
  const named = [...throws, ...autoretryFor, ...dontAutoretryFor].filter((kind) => typeof kind !== 'string');
  return [...((task.app as Partial<CoreApp> | undefined)?.errors?.classes ?? []), ...named];
}
