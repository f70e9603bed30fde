/**
 * Detects half-open connections, for example after a firewall dropped them or a host disappeared. It adds no cost per
 * command, because it only checks periodically whether bytes are still arriving. Counterpart: redis-py's socket_timeout
 * and health_check_interval.
 *
 * A busy server can also be silent for a long time. After a shorter silence, the watchdog therefore probes the server
 * on a new connection. If the server replies there, the old connection is dead. The other connections to that server
 * are then checked too, because they were usually dropped together, and each would otherwise cause the same delay when
 * next used.
 */

import { BrokerConnectionError } from '../../errors.ts';
import { sharedInterval } from '../../util/async/shared-interval.ts';

/** The interface through which the watchdog monitors a connection. */
export interface Watched {
  /** Returns the number of bytes received on the current socket, or null if there is no usable socket. */
  bytesRead(): number | null;
  /** Returns the number of commands that are awaiting a reply. */
  pending(): number;
  /** Returns the total size of the commands that are awaiting a reply. */
  pendingBytes(): number;
  /** Returns the number of written bytes that the operating system has not yet accepted into its send buffer. */
  unsentBytes(): number;
  /**
   * Returns how long the server may be silent with a command pending before the connection is dropped, or null for no
   * limit.
   */
  replyLimitMs(): number | null;
  /**
   * Returns how long the server may be silent before it is probed on a new connection, or null to never probe. The time
   * is shorter if another connection to the same server is already silent.
   */
  probeAfterMs(isSuspect: boolean): number | null;
  /** Resolves to true if the server replies on a new connection. Never rejects. */
  probe(): Promise<boolean>;
  ping(): void;
  /** Destroys the socket, which triggers a reconnect. */
  drop(reason: BrokerConnectionError): void;
}

export interface Watchdog {
  /** Runs one check. Called by the watchdog's timer. */
  check(nowMs: number): void;
  /**
   * Makes the watchdog test this connection right away, because another connection to the same server has stopped
   * getting replies.
   */
  markSuspect(): void;
  /** Returns for how long the connection has had no reply since `markSuspect`, or 0 if it is not suspect. */
  suspectMs(): number;
  stop(): void;
}

/**
 * Assumed maximum size of the operating system's send buffers. Data in them may still be on its way to the server, but
 * its progress cannot be observed.
 */
const MAX_BUFFERED_BYTES = 4_194_304;
/** The slowest network throughput that is assumed when estimating how long a command takes to upload: 400 kbit/s. */
const MIN_BYTES_PER_MS = 50;

export function startWatchdog(watched: Watched, healthCheckMs: number | null, checkIntervalMs: number): Watchdog {
  let lastBytes: number | null = null;
  let lastUnsent = 0;
  let lastChange = performance.now();
  /** Time since which a command has been pending without any bytes arriving. Null if no command is pending. */
  let waitingSince: number | null = null;
  /** True if the previous check already found the timeout exceeded. */
  let isOverdue = false;
  /** Set when another connection is silent. It applies until data arrives on this one, which changes `bytes`. */
  let suspicion: { readonly since: number; readonly bytes: number } | null = null;
  const isSuspect = (): boolean => suspicion !== null && suspicion.bytes === watched.bytesRead();
  /**
   * While the watched connection gets no replies, a second connection checks whether the server is still up. This is
   * the state of that check, or null if none has been started.
   */
  let probe: { isUnderWay: boolean; isAnswered: boolean } | null = null;

  const startProbe = (): void => {
    const current = { isUnderWay: true, isAnswered: false };
    probe = current;
    void watched.probe().then((isAnswered) => Object.assign(current, { isUnderWay: false, isAnswered }));
  };

  const check = (nowMs: number): void => {
    const bytes = watched.bytesRead();
    const pending = watched.pending() > 0;
    const unsent = bytes === null ? 0 : watched.unsentBytes();
    if (bytes !== lastBytes || bytes === null || unsent < lastUnsent) {
      lastBytes = bytes;
      lastChange = nowMs;
      waitingSince = null;
      if (!isSuspect()) suspicion = null;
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
    const probeAfterMs = watched.probeAfterMs(isSuspect());
    const waitedMs = nowMs - waitingSince;
    if (waitedMs < Math.min(limitMs ?? Infinity, probeAfterMs ?? Infinity)) return;
    // Redis cannot reply until it has received the whole command, and a large one may still be uploading. So do not
    // count as silence the time that the pending commands would need on a slow network.
    const silentMs = waitedMs - Math.min(watched.pendingBytes(), MAX_BUFFERED_BYTES) / MIN_BYTES_PER_MS;
    const isLimitPassed = limitMs !== null && silentMs >= limitMs;
    if (isLimitPassed || probe?.isAnswered === true) {
      // The connection looks dead, but this process's event loop may have been blocked, with the reply waiting unread
      // in the socket. Drop the connection only if the next check, after pending I/O has been processed, finds the
      // same.
      if (!isOverdue) {
        isOverdue = true;
        return;
      }
      waitingSince = null;
      watched.drop(
        new BrokerConnectionError(
          probe?.isAnswered === true
            ? `no reply for ${Math.round(waitedMs / 1000)} s, but the server responds on a new connection: the old one is dead (did a firewall or load balancer drop it?)`
            : `no reply for ${(limitMs as number) / 1000} s, the connection is considered dead`,
        ),
      );
      return;
    }
    if (probeAfterMs !== null && silentMs >= probeAfterMs && probe?.isUnderWay !== true) startProbe();
  };

  const markSuspect = (): void => {
    const bytes = watched.bytesRead();
    if (bytes === null || isSuspect()) return;
    suspicion = { since: performance.now(), bytes };
    if (watched.pending() === 0) watched.ping();
  };

  const suspectMs = (): number => (suspicion !== null && isSuspect() ? performance.now() - suspicion.since : 0);

  return { check, markSuspect, suspectMs, stop: sharedInterval(() => check(performance.now()), checkIntervalMs) };
}
