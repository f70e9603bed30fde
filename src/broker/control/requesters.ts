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
import { replyBindingOf, type Asker } from './scripts.ts';

interface Known extends Asker {
  /** When the requester's timeout and grace period expire, in Unix milliseconds by the local clock. */
  readonly dueAt: number;
  /** True if the binding still existed at the last sweep, although `dueAt` had passed. */
  isSuspect: boolean;
}

const GRACE_MS = 10_000;
const LONGEST_MS = 3_600_000;
/** Maximum number of requesters to track. `celeriac recover --orphans` cleans up after any others. */
const MAX_KNOWN = 10_000;

export class Askers {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #known = new Map<string, Known>();

  constructor(redis: RedisPort, keys: BrokerKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** Records a request. @param expires - when the requester stops waiting, in Unix seconds by its own clock */
  asked({ exchange, routingKey }: Asker, expires: unknown, nowMs = Date.now()): void {
    const waitMs = typeof expires === 'number' ? Math.min(Math.max(expires * 1000 - nowMs, 0), LONGEST_MS) : 0;
    const member = replyBindingOf(this.#keys, { exchange, routingKey });
    this.#known.delete(member);
    if (this.#known.size < MAX_KNOWN)
      this.#known.set(member, { exchange, routingKey, dueAt: nowMs + waitMs + GRACE_MS, isSuspect: false });
  }

  /** Removes the bindings of dead requesters. @returns the number removed */
  async sweep(nowMs = Date.now()): Promise<number> {
    const due = [...this.#known].filter(([, asker]) => asker.dueAt <= nowMs);
    if (due.length === 0) return 0;
    const bound = await this.#redis.pipeline(
      due.map(([member, { exchange }]) => ['SISMEMBER', this.#keys.binding(exchange), member] as const),
    );
    let gone = 0;
    for (const [i, [member, asker]] of due.entries()) {
      // The requester sent a new request during the check, so it is alive.
      if (this.#known.get(member) !== asker) continue;
      if (bound[i] !== 1) this.#known.delete(member);
      else if (!asker.isSuspect) asker.isSuspect = true;
      else {
        this.#known.delete(member);
        gone += Number(await this.#redis.command('SREM', this.#keys.binding(asker.exchange), member));
      }
    }
    return gone;
  }
}
