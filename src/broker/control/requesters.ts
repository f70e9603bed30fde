/**
 * Removes the bindings of dead requesters. A requester is a client that waits for remote-control replies. A kombu
 * client unbinds its reply queue when it is done, so the binding leaks if the client dies.
 *
 * A requester counts as dead if its binding exists after its timeout plus a grace period, and still exists at the next
 * sweep with no new request in between. Two checks are needed because a single one could catch a busy, live client in
 * the middle of a call.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { replyBindingOf, type Requester } from './scripts.ts';

interface TrackedRequester extends Requester {
  /** When the requester's timeout and grace period expire, in Unix milliseconds by the local clock. */
  readonly dueAt: number;
  /** True if the binding still existed at the last sweep, although `dueAt` had passed. */
  isSuspect: boolean;
}

const GRACE_MS = 10_000;
const MAX_WAIT_MS = 3_600_000;
/** Maximum number of requesters to track. `celeriac recover --orphans` cleans up after any others. */
const MAX_TRACKED = 10_000;

export class Requesters {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #tracked = new Map<string, TrackedRequester>();

  constructor(redis: RedisPort, keys: BrokerKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** Records a request. @param expires - when the requester stops waiting, in Unix seconds by its own clock */
  track({ exchange, routingKey }: Requester, expires: unknown, nowMs = Date.now()): void {
    const waitMs = typeof expires === 'number' ? Math.min(Math.max(expires * 1000 - nowMs, 0), MAX_WAIT_MS) : 0;
    const member = replyBindingOf(this.#keys, { exchange, routingKey });
    this.#tracked.delete(member);
    if (this.#tracked.size < MAX_TRACKED)
      this.#tracked.set(member, { exchange, routingKey, dueAt: nowMs + waitMs + GRACE_MS, isSuspect: false });
  }

  /**
   * Removes the reply bindings of clients that died while waiting for remote-control replies.
   * @returns the number removed
   */
  async sweep(nowMs = Date.now()): Promise<number> {
    const due = [...this.#tracked].filter(([, requester]) => requester.dueAt <= nowMs);
    if (due.length === 0) return 0;
    const bound = await this.#redis.pipeline(
      due.map(([member, { exchange }]) => ['SISMEMBER', this.#keys.binding(exchange), member] as const),
    );
    let removed = 0;
    for (const [i, [member, requester]] of due.entries()) {
      // `track` replaced this map entry while we waited for Redis, which means that the client has sent another
      // remote-control command. It is alive, so keep its reply binding.
      if (this.#tracked.get(member) !== requester) continue;
      if (bound[i] !== 1) this.#tracked.delete(member);
      else if (!requester.isSuspect) requester.isSuspect = true;
      else {
        this.#tracked.delete(member);
        removed += Number(await this.#redis.command('SREM', this.#keys.binding(requester.exchange), member));
      }
    }
    return removed;
  }
}
