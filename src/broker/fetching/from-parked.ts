/** Takes parked messages, which wait in Redis for their ETA, when they are due. */
import { unwrapEntry } from '../../protocol/redelivery.ts';
import { MAX_CHUNK_BYTES, withinRoom } from './demand.ts';
import type { FromListsOptions } from './from-lists.ts';
import type { Intake } from './intake.ts';
import { TAKE_DUE } from './scripts.ts';

/** Polling interval for ETA messages that other processes have stored in Redis. */
const POLL_MS = 1000;
/**
 * Longer polling interval for when there has been no ETA message for a while, because some Redis providers bill per
 * command.
 */
const QUIET_POLL_MS = 2000;
const QUIET_AFTER_MS = 30_000;
/** A worker without messages reads new revokes with only every so many quiet polls, in case it has missed a broadcast. */
const QUIET_POLLS_PER_READ = 5;

type FromParkedOptions = Pick<FromListsOptions, 'redis' | 'keys' | 'sources' | 'queueRoom' | 'numbering'>;

export class FromParked {
  readonly #options: FromParkedOptions;
  readonly #intake: Intake;
  #pollAt = 0;
  /** When a poll last found any ETA message, due or not, as a `performance.now()` value. */
  #usedAt = -Infinity;
  #round = 0;

  constructor(options: FromParkedOptions, intake: Intake) {
    this.#options = options;
    this.#intake = intake;
  }

  /** True if no poll has found a parked message for a while. */
  get isQuiet(): boolean {
    return performance.now() - this.#usedAt > QUIET_AFTER_MS;
  }

  /** Milliseconds until `take` should be called. */
  get dueInMs(): number {
    return this.#pollAt - Date.now();
  }

  /**
   * Schedules the next poll no later than `timeMs` (Unix milliseconds). @returns true if that moved the poll earlier
   */
  pollBy(timeMs: number): boolean {
    const isSooner = timeMs < this.#pollAt;
    if (isSooner) this.#pollAt = timeMs;
    return isSooner;
  }

  /** Takes and delivers up to `limit` due messages. @returns the number taken */
  async take(limit: number): Promise<number> {
    const { redis, keys, sources, numbering, queueRoom } = this.#options;
    const { unacked } = this.#intake;
    const { queues, count } = withinRoom(queueRoom, sources.rotated((this.#round += 1)), limit);
    // Clear the next poll time before the Redis call, not after it. While the call is in flight, this worker may store
    // a new ETA message and schedule a poll for it with `pollBy`. Clearing afterwards would erase that poll, and since
    // the reply may not include the new message, it would start late.
    this.#pollAt = Infinity;
    const numbered = numbering?.requestFor(unacked.instance) ?? '';
    const { digests, restore } = unacked.bodies.offer();
    const takeDue = () =>
      TAKE_DUE.run(redis, keys, unacked.instance, queues, count, MAX_CHUNK_BYTES, numbered, digests);
    const isSentAlone = this.isQuiet && this.#intake.inFlight.isEmpty && this.#round % QUIET_POLLS_PER_READ !== 0;
    const { taken, secondsToNext } = await (isSentAlone ? takeDue() : this.#intake.taking(takeDue));
    if (isSentAlone && taken.length > 0) await this.#intake.readRevokes();
    if (taken.length > 0 || secondsToNext !== null) this.#usedAt = performance.now();
    const pollMs = this.isQuiet ? QUIET_POLL_MS : POLL_MS;
    this.pollBy(Date.now() + Math.min(pollMs, (secondsToNext ?? Infinity) * 1000));
    const chunk = taken.map(({ queue, field, entry }) => ({
      field,
      queue: queues[queue] as string,
      message: unwrapEntry(restore(entry)).raw,
    }));
    await this.#intake.accept(unacked, chunk, 'due');
    return chunk.length;
  }
}
