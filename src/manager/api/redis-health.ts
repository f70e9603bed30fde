/**
 * Tracks whether Redis is reachable, so that HTTP requests fail fast during an outage. No new work starts while Redis
 * is down. Work that is already in progress completes when Redis is back, even though its client has received an error.
 */
import { BackendError, RedisReplyError } from '../../errors.ts';
import { isCausedByReplica } from '../../redis/base/errors.ts';
import type { RedisEvents, RedisPort } from '../../redis/base/port.ts';
import { sleep } from '../../util/async/sleep.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';

/** Time to wait for a PING reply before Redis counts as unavailable, if the connection is down. */
const DISCONNECTED_TIMEOUT_MS = 800;
/**
 * Time to wait for a PING reply if the connection is up. It is longer because Redis or this machine may just be busy.
 */
const CONNECTED_TIMEOUT_MS = 3000;
/**
 * Upper bound for the measured PING round-trip time. Connecting would time out on a slower network, so a higher
 * measurement only means that the PING was waiting for a reconnect.
 */
const MAX_ROUND_TRIP_MS = 4000;
/** Interval at which Redis is pinged while an HTTP request is in progress, to fail the request if Redis goes down. */
const CHECK_INTERVAL_MS = 200;

/** Interval at which the waiting time of a pending PING is updated and checked. */
const TICK_MS = 20;

interface Ping {
  readonly ended: Promise<void>;
  hasEnded: boolean;
  isAnswered: boolean;
  /**
   * Time spent waiting for the reply. It excludes periods in which the event loop was blocked, because Redis may have
   * replied without this process reading the reply.
   */
  waitedMs: number;
}

export class RedisHealth {
  readonly #ports: readonly RedisPort[];
  /**
   * Round-trip time of the last successful PING. It is added to the timeout, so that a slow link is not taken for an
   * outage.
   */
  #roundTripMs = 0;
  /**
   * The PING in flight, shared by all callers. During an outage it waits for the reconnect, so one per connection is
   * enough.
   */
  #pendingPing: Ping | undefined;
  /** The error of the latest PING, if it was refused. */
  #refusal: unknown;
  /** Why each connection last had to try again. */
  readonly #retryCauses = new Map<RedisPort, Error | null>();

  constructor(ports: readonly RedisPort[]) {
    this.#ports = ports;
    for (const port of ports) {
      const onRetrying: RedisEvents['retrying'] = (_delayMs, _attempt, error) => {
        this.#retryCauses.set(port, error);
        if (!isCausedByReplica(error)) port.off('retrying', onRetrying);
      };
      // A lasting listener would count as one that logs the connection's outages, and silence their report.
      port.on('lost', () => {
        port.off('retrying', onRetrying);
        port.on('retrying', onRetrying);
      });
    }
  }

  /** Pings Redis. Returns false after a short timeout if Redis is unavailable. */
  async isAvailable(): Promise<boolean> {
    const ping = (this.#pendingPing ??= this.#sendPing());
    return (
      (await isAnswered(ping, DISCONNECTED_TIMEOUT_MS)) ||
      (this.#isConnected && (await isAnswered(ping, CONNECTED_TIMEOUT_MS + this.#roundTripMs)))
    );
  }

  /**
   * Checks that Redis is available. Call this before starting any work.
   * @throws BackendError if Redis is unavailable.
   */
  async assertAvailable(): Promise<void> {
    const isKnownUp = this.#isConnected && this.#pendingPing === undefined;
    if (!isKnownUp && !(await this.isAvailable()))
      throw new BackendError('Redis is not responding', { cause: this.#cause });
  }

  /**
   * Returns the result of `work`, or rejects early with BackendError if Redis becomes unavailable. `work` is not
   * canceled.
   */
  failOnOutage<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      let timer: NodeJS.Timeout | undefined;
      const check = async (): Promise<void> => {
        const isUp = await this.isAvailable();
        if (timer === undefined) return;
        if (isUp) timer = setTimeout(() => void check(), CHECK_INTERVAL_MS);
        else
          reject(new BackendError('Redis is not responding; the operation may still complete', { cause: this.#cause }));
      };
      timer = setTimeout(() => void check(), CHECK_INTERVAL_MS);
      const end = (): void => {
        clearTimeout(timer);
        timer = undefined;
      };
      work.finally(end).then(resolve, reject);
    });
  }

  /** A connection to a replica keeps starting again to resend its write, so the PING only waits. */
  get #cause(): unknown {
    return (
      this.#refusal ??
      this.#ports.map((port) => (port.isReady ? null : this.#retryCauses.get(port))).find(isCausedByReplica)
    );
  }

  get #isConnected(): boolean {
    return this.#ports.every(({ isReady }) => isReady);
  }

  #sendPing(): Ping {
    this.#refusal = undefined;
    const sent = Promise.all(this.#ports.map((port) => port.command('PING').catch(ignoreDiskFailure)));
    let lastTickAt = performance.now();
    const ticker = setInterval(() => {
      const now = performance.now();
      ping.waitedMs += Math.min(now - lastTickAt, 2 * TICK_MS);
      lastTickAt = now;
    }, TICK_MS);
    ticker.unref();
    const end = (isAnswered: boolean): void => {
      clearInterval(ticker);
      ping.isAnswered = isAnswered;
      if (isAnswered) this.#roundTripMs = Math.min(ping.waitedMs, MAX_ROUND_TRIP_MS);
      ping.hasEnded = true;
      this.#pendingPing = undefined;
    };
    const ping: Ping = {
      hasEnded: false,
      isAnswered: false,
      waitedMs: 0,
      ended: sent.then(
        () => end(true),
        (error: unknown) => {
          this.#refusal = error;
          end(false);
        },
      ),
    };
    return ping;
  }
}

/** A server that cannot write to its disk refuses PING, but still serves reads. */
function ignoreDiskFailure(error: unknown): void {
  if (!(error instanceof RedisReplyError && error.reply === 'MISCONF')) throw error;
}

/** Returns true if the PING gets a reply before its total waiting time reaches `ms`. */
async function isAnswered(ping: Ping, ms: number): Promise<boolean> {
  const cancelSleep = new AbortController();
  while (!ping.hasEnded && ping.waitedMs < ms) await Promise.race([ping.ended, sleep(TICK_MS, cancelSleep.signal)]);
  cancelSleep.abort();
  return ping.isAnswered;
}
