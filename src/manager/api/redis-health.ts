/**
 * Tracks whether Redis is reachable, so that HTTP requests fail fast during an outage. No new work starts while Redis
 * is down. Work that is already in progress completes when Redis is back, even though its client has received an error.
 */
import { BackendError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { sleep } from '../../util/async/sleep.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';

/** Time to wait for a PING reply before Redis counts as unavailable, if the connection is down. */
const AWAY_MS = 800;
/**
 * Time to wait for a PING reply if the connection is up. It is longer because Redis or this machine may just be busy.
 */
const SILENT_MS = 3000;
/**
 * Upper bound for the measured round-trip time. A slower link could not connect at all, so a higher measurement means
 * that the PING was waiting for a reconnect.
 */
const SLOWEST_LINE_MS = 4000;
/** Interval at which Redis is pinged while a request is still in progress. */
const LOOK_MS = 200;

/** Interval at which the waiting time of a pending PING is updated and checked. */
const STEP_MS = 20;

interface Beat {
  readonly ended: Promise<void>;
  hasEnded: boolean;
  isAnswered: boolean;
  /**
   * Time spent waiting for the reply. It excludes periods in which the event loop was blocked, because Redis may have
   * replied without this process reading the reply.
   */
  waitedMs: number;
}

export class Pulse {
  readonly #ports: readonly RedisPort[];
  /**
   * Round-trip time of the last successful PING. It is added to the timeout, so that a slow link is not taken for an
   * outage.
   */
  #lineMs = 0;
  /**
   * The PING in flight, shared by all callers. During an outage it waits for the reconnect, so one per connection is
   * enough.
   */
  #beat: Beat | undefined;

  constructor(ports: readonly RedisPort[]) {
    this.#ports = ports;
  }

  /** Pings Redis. Returns false after a short timeout if Redis is unavailable. */
  async beats(): Promise<boolean> {
    const beat = (this.#beat ??= this.#send());
    return (
      (await isAnswered(beat, AWAY_MS)) || (this.#isConnected && (await isAnswered(beat, SILENT_MS + this.#lineMs)))
    );
  }

  /**
   * Checks that Redis is available. Call this before starting any work.
   * @throws BackendError if Redis is unavailable.
   */
  async require(): Promise<void> {
    const isSure = this.#isConnected && this.#beat === undefined;
    if (!isSure && !(await this.beats())) throw new BackendError('Redis is not responding');
  }

  /**
   * Returns the result of `work`, or rejects early with BackendError if Redis becomes unavailable. `work` is not
   * canceled.
   */
  during<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      let timer: NodeJS.Timeout | undefined;
      const look = async (): Promise<void> => {
        const isThere = await this.beats();
        if (timer === undefined) return;
        if (isThere) timer = setTimeout(() => void look(), LOOK_MS);
        else reject(new BackendError('Redis is not responding; the operation may still complete'));
      };
      timer = setTimeout(() => void look(), LOOK_MS);
      const end = (): void => {
        clearTimeout(timer);
        timer = undefined;
      };
      work.finally(end).then(resolve, reject);
    });
  }

  get #isConnected(): boolean {
    return this.#ports.every(({ isReady }) => isReady);
  }

  #send(): Beat {
    const sent = Promise.all(this.#ports.map((port) => port.command('PING')));
    let lookedAt = performance.now();
    const watching = setInterval(() => {
      const now = performance.now();
      beat.waitedMs += Math.min(now - lookedAt, 2 * STEP_MS);
      lookedAt = now;
    }, STEP_MS);
    watching.unref();
    const end = (isAnswered: boolean): void => {
      clearInterval(watching);
      beat.isAnswered = isAnswered;
      if (isAnswered) this.#lineMs = Math.min(beat.waitedMs, SLOWEST_LINE_MS);
      beat.hasEnded = true;
      this.#beat = undefined;
    };
    const beat: Beat = {
      hasEnded: false,
      isAnswered: false,
      waitedMs: 0,
      ended: sent.then(
        () => end(true),
        () => end(false),
      ),
    };
    return beat;
  }
}

/** Returns true if the PING gets a reply before its total waiting time reaches `ms`. */
async function isAnswered(beat: Beat, ms: number): Promise<boolean> {
  const patience = new AbortController();
  while (!beat.hasEnded && beat.waitedMs < ms) await Promise.race([beat.ended, sleep(STEP_MS, patience.signal)]);
  patience.abort();
  return beat.isAnswered;
}
