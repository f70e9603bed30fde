/** Connection options for `openRedis` and `openSubscriber`. */

import { type BackoffPolicy } from '../../util/async/backoff.ts';

export interface RedisOptions {
  /** The connection name, set with CLIENT SETNAME. @defaultValue none */
  readonly clientName?: string | null;
  /** Timeout for one connection attempt, including the TLS handshake. @defaultValue 4000 (broker_connection_timeout) */
  readonly connectTimeoutMs?: number;
  /**
   * How long the server may stay silent while a command is pending, before the connection is considered dead and is
   * reopened. For blocking reads, `maxBlockMs` is added. Null disables the timeout.
   * @defaultValue 60000
   */
  readonly replyTimeoutMs?: number | null;
  /**
   * How long the server may leave a command unanswered before a second connection is opened to ping it. If the ping
   * gets a reply, the first connection is dead and is reopened. This detects dead connections long before
   * `replyTimeoutMs`, which has to allow for slow servers.
   * @defaultValue 5000
   */
  readonly probeAfterMs?: number;
  /**
   * The longest timeout of any blocking read on this connection, or Infinity if reads can block forever. @defaultValue
   * 0
   */
  readonly maxBlockMs?: number;
  /** Idle time after which a PING is sent. Null disables health checks. @defaultValue 25000 (health_check_interval) */
  readonly healthCheckMs?: number | null;
  /** Whether to retry if the initial connection fails. @defaultValue true */
  readonly retryOnConnect?: boolean;
  /** Whether to reconnect after an established connection is lost. @defaultValue true */
  readonly retryOnLoss?: boolean;
  /**
   * Whether to retry the initial connection after an authentication or permission error, which an administrator may fix
   * in the meantime.
   * @defaultValue false
   */
  readonly retryRefusals?: boolean;
  /** Maximum number of consecutive retries before giving up. Null or 0 retries forever. @defaultValue null */
  readonly maxRetries?: number | null;
  /**
   * How long to wait for a server that is reachable but is loading its data or running a slow script. After this time,
   * each further check counts as a failed attempt. Null waits forever.
   * @defaultValue null
   */
  readonly busyLimitMs?: number | null;
  /**
   * Delays between connection attempts.
   * @defaultValue as in Celery: 0 s, then 2 s more each time up to 30 s, plus up to
   * 25% jitter
   */
  readonly backoff?: BackoffPolicy;
  /**
   * Whether to resend commands that were awaiting a reply when the connection was lost. Such commands must be
   * idempotent, or be scripts that detect whether they already ran. Set this to false for destructive reads: pending
   * commands then reject with BrokerConnectionError.
   * @defaultValue true
   */
  readonly resend?: boolean;
  /**
   * Whether an idle connection keeps the process alive. If false, the socket is referenced only while a reply or a
   * pub/sub message is awaited, and a connection that is lost while idle is reopened by the next command. @defaultValue
   * true
   */
  readonly holdsProcess?: boolean;
  /** The order in which multiple URLs are tried (`broker_failover_strategy`). @defaultValue 'round-robin' */
  readonly failover?: 'round-robin' | 'shuffle';
  /** Whether the other connections with these URLs follow this one among independent servers. @defaultValue false */
  readonly leads?: boolean;
}

/**
 * Matches kombu's Connection.ensure_connection as Celery uses it (interval_step 2, interval_max 30). The first retry is
 * immediate.
 */
export const DEFAULT_BACKOFF: BackoffPolicy = { startMs: 0, stepMs: 2_000, maxMs: 30_000, jitter: 0.25 };

export type CompleteOptions = {
  readonly [K in keyof RedisOptions]-?: NonNullable<RedisOptions[K]> | (null extends RedisOptions[K] ? null : never);
};

export function withDefaults(options: RedisOptions): CompleteOptions {
  return {
    clientName: null,
    connectTimeoutMs: 4_000,
    replyTimeoutMs: 60_000,
    probeAfterMs: 5_000,
    maxBlockMs: 0,
    healthCheckMs: 25_000,
    retryOnConnect: true,
    retryOnLoss: true,
    retryRefusals: false,
    maxRetries: null,
    busyLimitMs: null,
    backoff: DEFAULT_BACKOFF,
    resend: true,
    holdsProcess: true,
    failover: 'round-robin',
    leads: false,
    ...options,
  };
}

/**
 * Returns options that retry forever. Used for secondary connections, which must not give up regardless of the main
 * connection's retry settings.
 */
export function withUnlimitedRetries(options: RedisOptions): RedisOptions {
  return {
    ...options,
    retryOnConnect: true,
    retryOnLoss: true,
    retryRefusals: true,
    maxRetries: null,
    busyLimitMs: null,
  };
}
