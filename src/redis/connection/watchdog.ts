/**
 * Finds connections that are dead and do not know it (a firewall forgot them, a host vanished): costs nothing per command,
 * it only looks now and then whether bytes still come. Counterpart: redis-py's socket_timeout and health_check_interval.
 *
 * A server may be silent for long because it is busy. So after a shorter silence it is asked on a new connection: if it
 * answers there, the old one is dead. The others to that server are looked at then, too: what forgot one has mostly forgotten
 * all, and each would cost its next user as long.
 */

import { BrokerConnectionError } from '../../errors.ts';
import { sharedInterval } from '../../util/async/shared-interval.ts';

/** What the watchdog sees of a connection. */
export interface Watched {
  /** Bytes received on the present socket; null while there is no usable one. */
  bytesRead(): number | null;
  /** Commands without a reply. */
  pending(): number;
  /** The size of these commands. */
  pendingBytes(): number;
  /** Bytes that the system has not taken yet, since it has to send others first. */
  unsentBytes(): number;
  /** Silence with a command waiting after which the connection is dropped; null for ever. */
  replyLimitMs(): number | null;
  /** Silence after which the server is asked on a new connection; null: never. Less where there is a doubt. */
  probeAfterMs(isDoubted: boolean): number | null;
  /** Whether the server answers on a new connection. Never rejects. */
  probe(): Promise<boolean>;
  ping(): void;
  /** Ends the socket; the reconnect follows from that. */
  drop(reason: BrokerConnectionError): void;
}

export interface Watchdog {
  /** One look; the timer does it. */
  look(nowMs: number): void;
  /** Another connection to this server is silent. */
  doubt(): void;
  stop(): void;
}

/** So many bytes at most lie in the system's buffers, and nobody sees them leave. */
const MOST_BUFFERED_BYTES = 4_194_304;
/** A slow line of 400 kbit/s. */
const SLOWEST_BYTES_PER_MS = 50;

export function startWatchdog(watched: Watched, healthCheckMs: number | null, lookEveryMs: number): Watchdog {
  let lastBytes: number | null = null;
  let lastUnsent = 0;
  let lastChange = performance.now();
  /** Since when a command waits without a byte arriving; null when none does. */
  let waitingSince: number | null = null;
  /** The last look found its limit passed. */
  let isOverdue = false;
  /** Until something arrives. */
  let isDoubted = false;
  /** Of this silence: whether the server was asked on a new connection, and answered there. */
  let probe: { isUnderWay: boolean; isAnswered: boolean } | null = null;

  const ask = (): void => {
    const mine = { isUnderWay: true, isAnswered: false };
    probe = mine;
    void watched.probe().then((isAnswered) => Object.assign(mine, { isUnderWay: false, isAnswered }));
  };

  const look = (nowMs: number): void => {
    const bytes = watched.bytesRead();
    const pending = watched.pending() > 0;
    const unsent = bytes === null ? 0 : watched.unsentBytes();
    if (bytes !== lastBytes || bytes === null || unsent < lastUnsent) {
      lastBytes = bytes;
      lastChange = nowMs;
      waitingSince = null;
      isDoubted = false;
    }
    lastUnsent = unsent;
    if (bytes === null) return;
    if (!pending) {
      waitingSince = null;
      if (healthCheckMs !== null && nowMs - lastChange >= healthCheckMs) {
        lastChange = nowMs;
        watched.ping();
      }
      return;
    }
    if (waitingSince === null) {
      waitingSince = nowMs;
      isOverdue = false;
      probe = null;
    }
    const limitMs = watched.replyLimitMs();
    const probeAfterMs = watched.probeAfterMs(isDoubted);
    const waitedMs = nowMs - waitingSince;
    if (waitedMs < Math.min(limitMs ?? Infinity, probeAfterMs ?? Infinity)) return;
    // What was sent needs its time on a slow line, too.
    const silentMs = waitedMs - Math.min(watched.pendingBytes(), MOST_BUFFERED_BYTES) / SLOWEST_BYTES_PER_MS;
    const isLimitPassed = limitMs !== null && silentMs >= limitMs;
    if (isLimitPassed || probe?.isAnswered === true) {
      // Where this process itself stood still, the reply may be here and not be read yet: the next look decides.
      if (!isOverdue) {
        isOverdue = true;
        return;
      }
      waitingSince = null;
      watched.drop(
        new BrokerConnectionError(
          probe?.isAnswered === true
            ? `no reply for ${Math.round(waitedMs / 1000)} s, but the server answers on a new connection: the old one is dead (did a firewall or load balancer forget it?)`
            : `no reply for ${(limitMs as number) / 1000} s, the connection is taken for dead`,
        ),
      );
      return;
    }
    if (probeAfterMs !== null && silentMs >= probeAfterMs && probe?.isUnderWay !== true) ask();
  };

  const doubt = (): void => {
    if (watched.bytesRead() === null || isDoubted) return;
    isDoubted = true;
    if (watched.pending() === 0) watched.ping();
  };

  return { look, doubt, stop: sharedInterval(() => look(performance.now()), lookEveryMs) };
}
