/**
 * Removes the bindings of dead askers. An asker is a client that waits for replies to remote control. A kombu client binds a
 * reply queue and unbinds it when it is done, so the binding stays if the client dies.
 *
 * An asker gets its timeout and a grace period. It counts as dead if its binding exists then, and still exists at the next
 * sweep without a new question. A living asker that asks often may be caught in the middle of a call once, but hardly twice.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { replyBindingOf, type Asker } from './scripts.ts';

interface Known extends Asker {
  /** Unix milliseconds, by this machine's clock. */
  readonly dueAt: number;
  /** Its binding existed at the last sweep, although its time was over. */
  isSuspect: boolean;
}

const GRACE_MS = 10_000;
const LONGEST_MS = 3_600_000;
/** The most askers remembered. `celeriac recover --orphans` finds any others. */
const MAX_KNOWN = 10_000;

export class Askers {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #known = new Map<string, Known>();

  constructor(redis: RedisPort, keys: BrokerKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** @param expires - until when the asker waits, in Unix seconds by its own clock */
  asked({ exchange, routingKey }: Asker, expires: unknown, nowMs = Date.now()): void {
    const waitMs = typeof expires === 'number' ? Math.min(Math.max(expires * 1000 - nowMs, 0), LONGEST_MS) : 0;
    const member = replyBindingOf(this.#keys, { exchange, routingKey });
    this.#known.delete(member);
    if (this.#known.size < MAX_KNOWN)
      this.#known.set(member, { exchange, routingKey, dueAt: nowMs + waitMs + GRACE_MS, isSuspect: false });
  }

  /** Removes the bindings of dead askers. @returns how many there were */
  async sweep(nowMs = Date.now()): Promise<number> {
    const due = [...this.#known].filter(([, asker]) => asker.dueAt <= nowMs);
    if (due.length === 0) return 0;
    const bound = await this.#redis.pipeline(
      due.map(([member, { exchange }]) => ['SISMEMBER', this.#keys.binding(exchange), member] as const),
    );
    let gone = 0;
    for (const [i, [member, asker]] of due.entries()) {
      // It has asked again meanwhile.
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
