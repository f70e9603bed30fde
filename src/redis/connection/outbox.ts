/**
 * Sends the script calls of one tick in one write, in their order. A write to the socket costs more than the rest of a
 * call, and the replies to one write make many tasks call again at once.
 */
import { asError } from '../base/errors.ts';
import type { RedisArgument, RedisPort, Script } from '../base/port.ts';

export class Outbox implements Pick<RedisPort, 'run' | 'runBuffers'> {
  readonly #redis: RedisPort;
  readonly #waiting: (() => void)[] = [];

  constructor(redis: RedisPort) {
    this.#redis = redis;
  }

  run(script: Script, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown> {
    return this.#add(() => this.#redis.run(script, keys, args));
  }

  runBuffers(script: Script, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown> {
    return this.#add(() => this.#redis.runBuffers(script, keys, args));
  }

  /** Sends the waiting calls now. */
  readonly flush = (): void => {
    const sendAll = (): void => {
      for (const send of this.#waiting.splice(0)) send();
    };
    if (this.#waiting.length > 1 && this.#redis.together !== undefined) this.#redis.together(sendAll);
    else sendAll();
  };

  #add(call: () => Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.length === 0) process.nextTick(this.flush);
      this.#waiting.push(() => {
        try {
          call().then(resolve, reject);
        } catch (error) {
          reject(asError(error));
        }
      });
    });
  }
}
