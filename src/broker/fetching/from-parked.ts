/** Takes parked messages when they are due. */
import { envelopeIn } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { Sources } from '../base/sources.ts';
import { Delivery } from '../holding/delivery.ts';
import { MAX_BATCH, MAX_BATCH_BYTES } from './demand.ts';
import type { Intake } from './intake.ts';
import { DUE } from './scripts.ts';

/** How often to look for messages that other members have parked. */
const POLL_MS = 1000;
/** The same after a time in which nothing was parked. Some hosts bill each command. */
const QUIET_POLL_MS = 2000;
const QUIET_AFTER_MS = 30_000;

export interface FromParkedOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly sources: Sources;
}

export class FromParked {
  readonly #options: FromParkedOptions;
  readonly #intake: Intake;
  #lookAt = 0;
  /** When a look last found a parked message, due or not, by `performance.now()`. */
  #usedAt = -Infinity;
  #turn = 0;

  constructor(options: FromParkedOptions, intake: Intake) {
    this.#options = options;
    this.#intake = intake;
  }

  /** Milliseconds until `take` should be called. */
  get dueInMs(): number {
    return this.#lookAt - Date.now();
  }

  /** Asks for a look no later than this Unix time in milliseconds. @returns whether that is sooner than planned */
  lookBy(timeMs: number): boolean {
    const isSooner = timeMs < this.#lookAt;
    if (isSooner) this.#lookAt = timeMs;
    return isSooner;
  }

  /** @returns how many were delivered */
  async take(limit: number): Promise<number> {
    const { redis, keys, sources } = this.#options;
    const { unacked } = this.#intake;
    const queues = sources.inTurn((this.#turn += 1));
    // The reply may miss a message that is parked during the call; `lookBy` records that one.
    this.#lookAt = Infinity;
    const { taken, secondsToNext } = await DUE.run(
      redis,
      keys,
      unacked.instance,
      queues,
      Math.min(limit, MAX_BATCH),
      MAX_BATCH_BYTES,
    );
    if (taken.length > 0 || secondsToNext !== null) this.#usedAt = performance.now();
    const pollMs = performance.now() - this.#usedAt > QUIET_AFTER_MS ? QUIET_POLL_MS : POLL_MS;
    this.lookBy(Date.now() + Math.min(pollMs, (secondsToNext ?? Infinity) * 1000));
    return this.#intake.deliver(
      taken.map(({ queue: index, field, entry }) => {
        const queue = queues[index] as string;
        return new Delivery(unacked, field, queue, envelopeIn(entry, queue), true);
      }),
    );
  }
}
