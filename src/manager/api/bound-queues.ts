/**
 * Caches the names of the queues that are bound to an exchange, because finding them requires a scan of all Redis keys.
 */
import { boundQueues } from '../../broker/admin/bound-queues.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Config } from '../../config/config.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { wrapPort } from '../../redis/base/wrap-port.ts';
import { CommandBudget, PACES, type Pace } from '../command-budget.ts';

export class BoundQueues {
  readonly #redis: RedisPort;
  readonly #config: Config;
  readonly #pace: Pace;
  readonly #budget = new CommandBudget();
  #cached: Promise<readonly string[]> | undefined;
  #isScanning = false;
  #isSmall = false;

  constructor(redis: RedisPort, config: Config, pace: Pace = PACES.requestedQueueScan) {
    this.#pace = pace;
    this.#redis = redis;
    this.#config = config;
  }

  /** Returns the names of the bound queues, from the cache unless the budget allows another scan. */
  names(): Promise<readonly string[]> {
    if (this.#cached === undefined || (!this.#isScanning && this.#budget.allows(this.#pace))) {
      this.#isScanning = true;
      this.#cached = this.#scan().finally(() => (this.#isScanning = false));
      this.#cached.catch(() => (this.#cached = undefined));
    }
    return this.#cached;
  }

  /** Like `names`, but skips the cache while one SCAN command covers the database. */
  freshNames(): Promise<readonly string[]> {
    if (this.#isSmall && !this.#isScanning) this.#cached = undefined;
    return this.names();
  }

  /** True if `freshNames` may return the names of an earlier scan. */
  get mayBeStale(): boolean {
    return !this.#isSmall;
  }

  async #scan(): Promise<readonly string[]> {
    const redis = this.#redis;
    let [count, pages] = [0, 0];
    const counted = <T>(commands: number, reply: T): T => {
      count += commands;
      return reply;
    };
    const counting = wrapPort(redis, {
      command: (...command) => {
        if (command[0] === 'SCAN') pages += 1;
        return counted(1, redis.command(...command));
      },
      run: (...call) => counted(1, redis.run(...call)),
      runBuffers: (...call) => counted(1, redis.runBuffers(...call)),
      pipeline: (commands) => counted(commands.length, redis.pipeline(commands)),
      transaction: (commands) => counted(commands.length, redis.transaction(commands)),
    });
    const queues = await boundQueues(counting, brokerSettings(this.#config, 'read').keys, this.#config);
    this.#budget.spend(count);
    this.#isSmall = pages === 1;
    return queues;
  }
}
