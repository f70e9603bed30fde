/**
 * Runs the scripts that end holds. A call is repeated until Redis has answered it: an abandoned call could leave a message held
 * for as long as this process lives, or acknowledged and never run. However often it is sent, it takes effect once (lua/once.lua).
 */
import { BrokerConnectionError, RedisReplyError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { TypedScript } from '../../redis/scripting/script.ts';
import { mayBeMended } from '../../redis/base/classify-error.ts';
import { backoffMs } from '../../util/async/backoff.ts';
import { LastingTrouble } from '../../util/async/outage-log.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { CallId } from '../base/once.ts';
import { explainWithKey, kindOf, REFUSAL_BACKOFF } from '../base/error-hints.ts';

export interface AnsweredCallsOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  readonly instance: string;
  /** The connection is about to be closed: nothing is tried again. */
  readonly closed: AbortSignal;
}

export class AnsweredCalls {
  readonly #options: AnsweredCallsOptions;
  readonly #answersKey: string;
  readonly #trouble: LastingTrouble;
  /** Fields of `answers:<instance>` whose answer has been received. */
  readonly #freeFields: string[] = [];
  #fields = 0;
  #calls = 0;

  constructor(options: AnsweredCallsOptions) {
    this.#options = options;
    this.#trouble = new LastingTrouble(options.logger);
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
      return await this.persist(script.name, () => script.run(redis, id, keys, ...input));
    } finally {
      this.#freeFields.push(field);
    }
  }

  /** Repeats `call` until Redis answers. Rejects on an error that waiting cannot cure, or once `closed` has fired. */
  async persist<T>(what: string, call: () => Promise<T>): Promise<T> {
    const { keys, redis, closed } = this.#options;
    for (let attempt = 1; ; attempt += 1) {
      try {
        const answer = await call();
        if (attempt > 1) this.#trouble.over((seconds) => `Redis takes "${what}" again, after ${seconds} s`);
        return answer;
      } catch (error) {
        if (closed.aborted || !isOfServer(error)) throw error;
        const pauseMs = backoffMs(REFUSAL_BACKOFF, attempt);
        const reason = await explainWithKey(error, keys, redis);
        this.#trouble.met(
          kindOf(error),
          `Redis did not take "${what}": ${reason}. Trying again in ${(pauseMs / 1000).toFixed(1)} s`,
        );
        await sleep(pauseMs, closed);
      }
    }
  }
}

/** Redis is unreachable, cannot write for now, or is configured to refuse the call. An operator can mend each of these. */
function isOfServer(error: unknown): boolean {
  if (error instanceof BrokerConnectionError) return true;
  return error instanceof RedisReplyError && (mayBeMended(error.reply) || error.reply === 'WRONGTYPE');
}
