/**
 * Types shared by task results and group results, and the operations they need from an app. Results form a tree:
 * `parent` is the previous task in a chain or a chord's header, and the children are the tasks that the task sent.
 * Counterpart: celery/result.py ResultBase, 5.6.3.
 */
import type { Backend } from '../backend/backend.ts';
import type { ErrorRegistry } from '../protocol/exceptions.ts';
import type { ResultTuple, TaskMeta } from '../protocol/result-meta.ts';
import { nearestName } from '../util/values/nearest.ts';
import { plainTime, type TemporalDuration } from '../util/values/temporal.ts';

/** Options for waiting for a result. */
export interface GetOptions {
  /** Seconds to wait before a TimeoutError is thrown. @defaultValue no limit */
  readonly timeout?: number | TemporalDuration;
  /** If false, `get` returns the error of a failed task instead of throwing it. @defaultValue true */
  readonly propagate?: boolean;
  /** Ends the wait when it is aborted. The task keeps running. */
  readonly signal?: AbortSignal;
  /** Called with each intermediate state, such as STARTED, PROGRESS or RETRY. */
  readonly onUpdate?: (meta: TaskMeta) => void;
  /**
   * Whether to throw as soon as an earlier task in the chain or chord fails. Requires `propagate`.
   * @defaultValue true
   */
  readonly followParents?: boolean;
}

/**
 * Validates the options of `get()` or a similar method. Without this check, a Python-style call such as `get(10)`, or a misspelled
 * `timeout`, would wait forever.
 * @throws TypeError
 */
export function checkGetOptions(options: unknown, method = 'get'): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError(
      `${method}() takes its options as an object: ${method}({ timeout: ${String(options)} }), in seconds`,
    );
  const { timeout } = options as { readonly timeout?: unknown };
  if (Number.isNaN(Number(plainTime(timeout, 'duration', 'option timeout') ?? 0)))
    throw new TypeError(`timeout must be a number of seconds, not ${String(timeout)}`);
  for (const name of Object.keys(options)) {
    if (GET_OPTIONS.includes(name)) continue;
    // Throw for an unknown option only if it resembles a known one, and so is probably a typo. Others, such as Python's
    // `interval`, are ignored.
    const meant = /^time.?out/iu.test(name) ? 'timeout' : nearestName(name, GET_OPTIONS);
    if (meant !== null) throw new TypeError(`${method}() has no option "${name}"; write ${meant}${UNITS[meant] ?? ''}`);
  }
}

/** Returns true if only the result can end a wait with these options. */
export function isUnbounded({ timeout, signal }: GetOptions): boolean {
  return timeout == null && signal == null;
}

/** The results that the program has seen finished. Their `get()` does not wait, and so is never refused. */
export const seenReady = new WeakSet<object>();

const GET_OPTIONS = ['timeout', 'propagate', 'signal', 'onUpdate', 'followParents', 'intermediate'];
const UNITS: Readonly<Record<string, string>> = { timeout: ', in seconds' };

/** Options of a result's `revoke()`. */
export interface RevokeOptions {
  /** Whether to also stop the task if it is already running. @defaultValue false */
  readonly terminate?: boolean;
  /** The signal to send when `terminate` is set. @defaultValue SIGTERM */
  readonly signal?: string;
}

/** The methods that the result of a task and the result of a group have in common. */
export interface ResultBase<Result = unknown> {
  /** The id of the task or group. */
  readonly id: string;
  /** The result of the previous task in a chain, or null if there is none. */
  parent: ResultBase | null;
  /** Waits for the task and returns its result. */
  get(options?: GetOptions): Promise<Result>;
  /** Returns true if the task, or each task of the group, has finished in any way. */
  ready(): Promise<boolean>;
  /** Returns true if the task, or each task of the group, has succeeded. */
  successful(): Promise<boolean>;
  /** Returns true if the task, or any task of the group, has failed. */
  failed(): Promise<boolean>;
  /** Returns the results of the tasks that the task sent, or of the group's members. */
  children(): Promise<readonly ResultBase[] | null>;
  /** Deletes the stored results from the result backend. */
  forget(): Promise<void>;
  /** Cancels the task, or each task of the group. */
  revoke(options?: RevokeOptions): Promise<void>;
  /** Returns the result in Celery's JSON tuple form. */
  asTuple(): ResultTuple;
  /** Returns the tuples of a group's members, nested at most `depth` levels. Only group results have this method. */
  memberTuples?(depth?: number): ResultTuple[];
  /** Returns the ids of all tasks that this result covers. */
  taskIds(): readonly string[];
  /**
   * @param isParent - true if the wait is for a later result, and so does not need this one to be stored
   * @throws IllegalStateError if a wait without a timeout or signal might never end.
   * @internal
   */
  refuseEndlessWait?(isParent?: boolean): void;
}

/** The call that a result belongs to. It is unknown for a result that was made from an id. */
export interface ResultOrigin {
  /** The name of the task. */
  readonly task: string;
  /** The call's own `ignoreResult` option. */
  ignoreResult: boolean | undefined;
  /** The worker's run that has sent the call, if any. */
  readonly sender?: object | undefined;
  /** For a result that a canvas made in advance: the result object that sending the task returned. */
  sent?: ResultBase;
}

export interface IgnoredResultsPort {
  /** Explains that the call's result is not stored, or returns undefined if nothing suggests that. */
  reasonFor(origin: ResultOrigin): string | undefined;
  /** Throws that reason if it is certain. Otherwise logs it once for each task, because the wait has no error that could name it. */
  onEndlessWait(origin: ResultOrigin): void;
}

export interface ResultPorts {
  readonly backend: () => Promise<Backend>;
  readonly errors: ErrorRegistry;
  /** Broadcasts a revoke command for these tasks to all workers. */
  readonly revoke: (ids: readonly string[], options: RevokeOptions) => Promise<void>;
  /**
   * Explains why a task sent by this app has not started, or returns undefined if the reason is unknown. Takes about a
   * second.
   */
  readonly whyPending?: (result: object) => Promise<string | undefined>;
  /** Says when a task sent by this app is due, or returns undefined unless that is known to be in the future. */
  readonly whyNotDue?: (result: object) => string | undefined;
  /** Called when `get()` has waited long for a task sent by this app, to warn if its queue has no worker. */
  readonly onLongWait?: (result: object, isWaiting: () => boolean) => void;
  readonly ignored?: IgnoredResultsPort;
  /** Restores a result object of the same app from its tuple. */
  readonly read: (tuple: ResultTuple) => ResultBase;
}
