/**
 * A handle to the current or future result of a task. Counterpart: celery/result.py AsyncResult, 5.6.3. Python's
 * properties are async methods here, because they query Redis.
 */
import type { ResultTuple, TaskMeta } from '../protocol/result-meta.ts';
import { FAILURE, PROPAGATE_STATES, READY_STATES, SUCCESS } from '../protocol/states.ts';
import { IllegalStateError, TimeoutError } from '../errors.ts';
import { findCurrentTask, reportWait, slotOwnerOf } from '../tasks/context/context.ts';
import { isLate } from '../tasks/context/write-guard.ts';
import { withoutAutoretry } from '../tasks/retry.ts';
import { sleep } from '../util/async/sleep.ts';
import { setTimeout } from '../util/async/timers.ts';
import { unlessParentFails } from './parent-failures.ts';
import { dependencies } from './dependencies.ts';
import { lineageOf } from './lineage.ts';
import {
  checkGetOptions,
  isUnbounded,
  seenReady,
  type GetOptions,
  type ResultBase,
  type ResultOrigin,
  type ResultPorts,
  type RevokeOptions,
} from './result-base.ts';
import { ResultSet } from './result-set.ts';
import { isResultTuple, tupleOf } from './result-tuple.ts';
import { valueOf } from './value.ts';
import { received } from '../protocol/forwarding.ts';
import { plainTime } from '../util/values/temporal.ts';

/** How many seconds before a timeout `get()` starts checking why the task is still pending. */
const DIAGNOSIS_LEAD_S = 1.5;
const DIAGNOSIS_WAIT_MS = 500;
/** After how many seconds `get()` checks whether the task's queue has a worker. */
const LONG_WAIT_S = 10;
/** Maximum number of results of a canvas that one wait examines, because each member of a large group has a wait. */
const MAX_EXAMINED = 100;

/**
 * The state and result of one task, read from the result backend.
 * @example
 * ```ts
 * import { add, app } from './tasks.ts';
 *
 * const { id } = await add.delay(2, 2);
 * const result = app.asyncResult<number>(id); // the id is enough, also in another process
 * console.log(await result.get({ timeout: 10 })); // 4
 * console.log(await result.state()); // SUCCESS
 * ```
 */
export class AsyncResult<Result = unknown> implements ResultBase<Result> {
  /** The task's id. Pass it to `app.asyncResult()` to read the result in another process. */
  readonly id: string;
  /** The result of the previous task in a chain or of a chord's header, or null if there is none. */
  parent: ResultBase | null;
  readonly #ports: ResultPorts;
  readonly #origin: ResultOrigin | null;

  constructor(id: string, ports: ResultPorts, parent: ResultBase | null = null, origin: ResultOrigin | null = null) {
    this.id = id;
    this.parent = parent;
    this.#ports = ports;
    this.#origin = origin;
  }

  /**
   * Waits for the task and returns its result. Inside a task it keeps the worker's slot, so use `task.call` there.
   *
   * @throws TaskError, or the class registered for it, if the task or one before it failed; TaskRevokedError if it was revoked;
   * TimeoutError; BackendError without a result backend. Without a timeout or signal, IllegalStateError if the call ignores
   * its result, or if the running task has sent it.
   */
  async get(options: GetOptions = {}): Promise<Result> {
    checkGetOptions(options);
    const { propagate = true, signal, onUpdate, followParents = true } = options;
    const timeout = plainTime(options.timeout, 'duration', 'option timeout') ?? Infinity;
    const backend = await this.#ports.backend();
    if (isUnbounded(options)) this.refuseEndlessWait();
    const own = async (until: AbortSignal | undefined): Promise<Result> => {
      const waiting = backend.wait(this.id, {
        // Pass Infinity instead of no timeout, so that `wait` starts a timer. The backend's idle connection does not
        // keep Node.js running, so without a timer a script could exit before its result arrives.
        timeoutMs: timeout * 1000,
        ...(until === undefined ? {} : { signal: until }),
        ...(onUpdate === undefined ? {} : { onUpdate: (meta) => onUpdate(received(meta)) }),
      });
      reportWait(waiting);
      const meta = await this.#withTimeoutReason(this.#withLongWaitCheck(waiting, timeout), timeout);
      const value = valueOf(this.#seen(meta), this.#ports.errors);
      if (propagate && PROPAGATE_STATES.has(meta.status)) throw value;
      return value as Result;
    };
    if (!propagate || !followParents || this.parent === null) return own(signal);
    const errorOf = (meta: TaskMeta): unknown => valueOf(meta, this.#ports.errors);
    return unlessParentFails(this, { backend, signal, own, errorOf });
  }

  /** Differs from Celery, whose `assert_will_not_block` (result.py, 5.6.3) refuses every wait inside a task. @internal */
  refuseEndlessWait(isParent = false): void {
    if (seenReady.has(this)) return;
    if (!isParent && this.#origin !== null) this.#ports.ignored?.onEndlessWait(this.#origin);
    const run = slotOwnerOf(findCurrentTask());
    if (run === undefined || isLate(run)) return;
    if (!this.#firstSent().some((sent) => #origin in sent && sent.#origin?.sender === run)) return;
    const reason = `task "${run.name}" would keep its slot while get() waits for a call that it has sent, so a backlog would stop the worker`;
    const fix = 'Use task.call(name, signature), which frees the slot, or a chain or chord';
    throw withoutAutoretry(new IllegalStateError(`${reason}. ${fix}`));
  }

  #seen(meta: TaskMeta): TaskMeta {
    if (READY_STATES.has(meta.status)) seenReady.add(this);
    // After a success, the tasks before it have ended too.
    if (meta.status === SUCCESS)
      for (let each = this.parent; each && !seenReady.has(each); each = each.parent) seenReady.add(each);
    return meta;
  }

  /** Returns the result object that sending this task returned, by which the app knows the call. */
  #asSent(): ResultBase {
    const sent = this.#origin?.sent;
    return sent?.id === this.id ? sent : this;
  }

  /** Returns the sent results of the tasks that start this result's canvas, or of the task itself if it has none. */
  #firstSent(): ResultBase[] {
    const [found, open]: [ResultBase[], ResultBase[]] = [[], [this]];
    for (const result of open) {
      const first = Array.from(lineageOf(result)).at(-1) ?? result;
      if (first instanceof ResultSet) open.push(...first.results.slice(0, MAX_EXAMINED - open.length));
      else if (#origin in first) found.push(first.#asSent());
    }
    return found;
  }

  #withLongWaitCheck<T>(waiting: Promise<T>, timeout: number): Promise<T> {
    const { onLongWait } = this.#ports;
    if (onLongWait === undefined || timeout <= LONG_WAIT_S) return waiting;
    let isWaiting = true;
    const timer = setTimeout(() => {
      for (const sent of this.#firstSent()) onLongWait(sent, () => isWaiting);
    }, LONG_WAIT_S * 1000);
    const stop = (): void => {
      isWaiting = false;
      clearTimeout(timer);
    };
    waiting.then(stop, stop);
    return waiting;
  }

  /**
   * Adds the known reasons to a TimeoutError: why the task is still pending, that it is not due, and that its result is
   * ignored. Finding the first takes a second, so it starts shortly before the timeout.
   */
  async #withTimeoutReason<T>(waiting: Promise<T>, timeout: number): Promise<T> {
    if (timeout === Infinity) return waiting;
    const { whyPending, whyNotDue, ignored } = this.#ports;
    let pending: Promise<string | undefined> | undefined;
    const diagnose = (): void => {
      // `pending` is awaited only after a timeout, or never if the result arrives first. Catch its error now, or it
      // would be an unhandled rejection.
      pending = whyPending?.(this.#asSent()).catch(() => undefined);
    };
    const timer = timeout > DIAGNOSIS_LEAD_S ? setTimeout(diagnose, (timeout - DIAGNOSIS_LEAD_S) * 1000) : undefined;
    try {
      return await waiting;
    } catch (error) {
      if (!(error instanceof TimeoutError)) throw error;
      const reasons = [
        pending && (await Promise.race([pending, sleep(DIAGNOSIS_WAIT_MS)])),
        this.#firstSent()
          .map((sent) => whyNotDue?.(sent))
          .find((reason) => reason !== undefined),
        this.#origin === null ? undefined : ignored?.reasonFor(this.#origin),
      ].filter((reason) => reason !== undefined);
      throw reasons.length === 0 ? error : new TimeoutError(`${error.message}: ${reasons.join('. Also, ')}`);
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Returns the current state without waiting. It is PENDING for a task that has not started, and for an unknown id.
   */
  async state(): Promise<string> {
    return (await this.meta()).status;
  }

  /** Returns true if the task has succeeded, failed or been revoked. */
  async ready(): Promise<boolean> {
    return READY_STATES.has(await this.state());
  }

  /** Returns true if the state is SUCCESS. */
  async successful(): Promise<boolean> {
    return (await this.state()) === SUCCESS;
  }

  /** Returns true if the state is FAILURE. A revoked task has not failed. */
  async failed(): Promise<boolean> {
    return (await this.state()) === FAILURE;
  }

  /** Returns the stored value without waiting: the result, the error, or state data such as progress. */
  async info(): Promise<unknown> {
    return valueOf(await this.meta(), this.#ports.errors);
  }

  /** Returns the stack trace of the task's error, or null if none is stored. */
  async traceback(): Promise<string | null> {
    return (await this.meta()).traceback;
  }

  /** Returns the results of the tasks that this task sent, or null if nothing is stored. */
  async children(): Promise<readonly ResultBase[] | null> {
    const { children } = await this.meta();
    return children === null ? null : children.filter(isResultTuple).map((tuple) => this.#ports.read(tuple));
  }

  /** Returns all stored metadata of the task. The status is PENDING if nothing is stored. */
  async meta(): Promise<TaskMeta> {
    return received(this.#seen(await (await this.#ports.backend()).fetch(this.id)));
  }

  /** Deletes the stored result and the results of its parents. */
  async forget(): Promise<void> {
    const backend = await this.#ports.backend();
    const ids = Array.from(lineageOf(this), (each) => each.taskIds()).flat();
    await Promise.all(ids.map((id) => backend.forget(id)));
  }

  /** Cancels the task. With `terminate`, it also stops a task that is already running. */
  async revoke(options: RevokeOptions = {}): Promise<void> {
    await this.#ports.revoke([this.id], options);
  }

  /**
   * Yields `[result, value]` for this task and, recursively, for all tasks that it sent.
   *
   * @param options.intermediate - if false (the default), throws IncompleteStreamError when a task has not finished.
   */
  async *collect(
    options: GetOptions & { readonly intermediate?: boolean } = {},
  ): AsyncGenerator<[ResultBase, unknown], void> {
    for await (const [, result] of dependencies(this, options.intermediate)) yield [result, await result.get(options)];
  }

  /** Returns Celery's tuple form, which is stored when a task returns a result object. */
  toJSON(): ResultTuple {
    return this.asTuple();
  }

  asTuple(): ResultTuple {
    return tupleOf(this);
  }

  /** Returns the id of this result, followed by the ids of its parents. */
  asList(): string[] {
    return Array.from(lineageOf(this), ({ id }) => id);
  }

  taskIds(): readonly string[] {
    return [this.id];
  }
}
