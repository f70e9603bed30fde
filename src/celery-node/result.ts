/**
 * A task result with celery-node's API. Counterpart: app/result.js of celery-node 0.5.9.
 * Unlike in celery-node, results are pushed instead of polled, so `get` resolves immediately rather than up to half a
 * second later.
 */
import type { Celeriac } from '../app/app.ts';
import { TimeoutError } from '../errors.ts';
import type { TaskMeta } from '../protocol/result-meta.ts';
import { EXCEPTION_STATES, PENDING } from '../protocol/states.ts';
import { fromPlainJson } from './plain-json.ts';

/** The state and result of a task that a celery-node client has sent. */
export class AsyncResult {
  /** The id to pass to `client.asyncResult`, for example in another process. */
  readonly taskId: string;
  readonly #app: Celeriac;
  readonly #published: Promise<unknown>;

  /**
   * @param published - resolves when the task's message is in Redis. Already resolved for a task that was sent earlier.
   */
  constructor(taskId: string, app: Celeriac, published: Promise<unknown>) {
    this.taskId = taskId;
    this.#app = app;
    this.#published = published;
  }

  /**
   * Waits for the task to finish and returns its result.
   *
   * @param timeout - in milliseconds. Waits forever if omitted or 0.
   * @param _interval - celery-node's polling interval. Ignored, because celeriac does not poll.
   * @throws Error with the message TIMEOUT, FAILURE or REVOKED. The last two have `exc_type`, `exc_message` and
   * `exc_module`. If sending the task failed, that error is rethrown.
   */
  async get(timeout?: number, _interval?: number): Promise<unknown> {
    await this.#published;
    const backend = await this.#app.backend();
    let meta: TaskMeta;
    try {
      // Pass Infinity instead of no timeout, so that `wait` starts a timer. The backend's idle connection does not keep
      // Node.js running, so without a timer a script could exit before its result arrives.
      meta = await backend.wait(this.taskId, { timeoutMs: timeout || Infinity });
    } catch (error) {
      if (error instanceof TimeoutError) throw new Error('TIMEOUT', { cause: error });
      throw error;
    }
    const result = this.#resultOf(meta);
    if (!EXCEPTION_STATES.has(meta.status)) return result;
    throw Object.assign(new Error(meta.status), result);
  }

  /** Returns the task's state, or null if none is stored yet. */
  async status(): Promise<string | null> {
    const { status } = await this.#meta();
    return status === PENDING ? null : status;
  }

  /**
   * Returns the stored result without waiting, or null if there is none. A failure has `exc_type`, `exc_message` and
   * `exc_module`.
   */
  async result(): Promise<unknown> {
    return this.#resultOf(await this.#meta());
  }

  #resultOf({ result }: TaskMeta): unknown {
    return fromPlainJson(result, this.#app.config.resultSerializer);
  }

  async #meta(): Promise<TaskMeta> {
    await this.#published;
    return (await this.#app.backend()).fetch(this.taskId);
  }
}
