/**
 * Caches the names of the queues that are bound to an exchange, because finding them requires a scan of all Redis keys.
 */
import { boundQueues } from '../../broker/admin/bound-queues.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Config } from '../../config/config.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { wrapPort } from '../../redis/base/wrap-port.ts';
import { CommandBudget, PACES, type Pace } from '../command-budget.ts';

const MAX_SEARCHES = 1000;

export class BoundQueues {
  readonly #redis: RedisPort;
  readonly #config: Config;
  readonly #budget = new CommandBudget();
  /** The searches that have had their own scan. */
  readonly #searches = new Set<string>();
  #cached: Promise<readonly string[]> | undefined;
  #isScanning = false;
  #isSmall = false;

  constructor(redis: RedisPort, config: Config) {
    this.#redis = redis;
    this.#config = config;
  }

  /** Returns the names of the bound queues, from the cache unless the budget allows another scan. */
  names(pace: Pace): Promise<readonly string[]> {
    if (this.#cached === undefined || (!this.#isScanning && this.#budget.allows(pace))) {
      this.#isScanning = true;
      this.#cached = this.scan().finally(() => (this.#isScanning = false));
      this.#cached.catch(() => (this.#cached = undefined));
    }
    return this.#cached;
  }

  /**
   * Returns the names for a request.
   * @param search - identifies a search for tasks. Its first request always scans, because it must find a misrouted task
   */
  freshNames(search?: string): Promise<readonly string[]> {
    if (!this.mayBeStale(search) && !this.#isScanning) this.#cached = undefined;
    if (this.#searches.size >= MAX_SEARCHES) this.#searches.clear();
    if (search !== undefined) this.#searches.add(search);
    return this.names(PACES.requestedQueueScan);
  }

  /** True if `freshNames` may return the names of an earlier scan. It never does while one SCAN covers the database. */
  mayBeStale(search?: string): boolean {
    return !this.#isSmall && (search === undefined || this.#searches.has(search));
  }

  /** True during the pause that a scan of more than one page has earned. */
  get isOverBudget(): boolean {
    return !this.#isSmall && !this.#budget.allows(PACES.requestedQueueScan);
  }

  /** Scans without the cache, and charges the budget. */
  async scan(): Promise<readonly string[]> {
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
