/**
 * Runs the scripts that acknowledge, requeue or otherwise move messages, and retries each call until Redis replies.
 * Giving up could leave a message in `unacked` until this process exits, or acknowledged but never run. A call takes
 * effect only once, however often it is sent (lua/once.lua).
 */
import { BrokerConnectionError, RedisReplyError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { TypedScript } from '../../redis/scripting/script.ts';
import { isFixableReply } from '../../redis/base/classify-error.ts';
import { backoffMs } from '../../util/async/backoff.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { CallId } from '../base/once.ts';
import { explainWithKey, errorKind, RETRY_BACKOFF } from '../base/error-hints.ts';

export interface IdempotentCallsOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  readonly instance: string;
  /** Aborted when the connection is about to close. Calls are then no longer retried, and another worker recovers the messages. */
  readonly closed: AbortSignal;
}

export class IdempotentCalls {
  readonly #options: IdempotentCallsOptions;
  readonly #answersKey: string;
  readonly #outageLog: OutageLog;
  /**
   * Redis caches the reply to each call in a hash field, in case the call is resent. These are the fields whose call
   * has completed, so that a new call can reuse them.
   */
  readonly #freeFields: string[] = [];
  #fields = 0;
  #calls = 0;

  constructor(options: IdempotentCallsOptions) {
    this.#options = options;
    this.#outageLog = new OutageLog(options.logger);
    this.#answersKey = options.keys.answers(options.instance);
  }

  async run<Input extends readonly unknown[], Output>(
    script: TypedScript<[CallId, BrokerKeys, ...Input], Output>,
    ...input: Input
  ): Promise<Output> {
    const { redis, keys } = this.#options;
    const field = this.#freeFields.pop() ?? `answer:${this.#fields++}`;
    const id = { answersKey: this.#answersKey, field, number: (this.#calls += 1) };
    try {
      return await this.retry(script.name, () => script.run(redis, id, keys, ...input));
    } finally {
      this.#freeFields.push(field);
    }
  }

  /** Retries `call` with backoff until it succeeds. Rejects on a non-retryable error, or once `closed` is aborted. */
  async retry<T>(label: string, call: () => Promise<T>): Promise<T> {
    const { keys, redis, closed } = this.#options;
    for (let attempt = 1; ; attempt += 1) {
      try {
        const result = await call();
        if (attempt > 1) this.#outageLog.recovered((seconds) => `Redis accepts "${label}" again, after ${seconds} s`);
        return result;
      } catch (error) {
        if (closed.aborted || !isRetryable(error)) throw error;
        const pauseMs = backoffMs(RETRY_BACKOFF, attempt);
        const reason = await explainWithKey(error, keys, redis);
        this.#outageLog.failed(
          errorKind(error),
          `Redis did not accept "${label}": ${reason}. Trying again in ${(pauseMs / 1000).toFixed(1)} s`,
        );
        await sleep(pauseMs, closed);
      }
    }
  }
}

/**
 * Returns true for errors that are worth retrying, because an operator can fix them: Redis is unreachable, temporarily
 * cannot write, or is configured to reject the call.
 */
function isRetryable(error: unknown): boolean {
  if (error instanceof BrokerConnectionError) return true;
  return error instanceof RedisReplyError && (isFixableReply(error.reply) || error.reply === 'WRONGTYPE');
}
