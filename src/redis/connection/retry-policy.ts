/**
 * Decides which server a connection tries next, after what delay, and when it gives up. Counterpart: kombu's
 * Connection.ensure_connection, 5.6.2.
 */

import { backoffMs } from '../../util/async/backoff.ts';
import { type RedisServer } from '../address/url.ts';
import { explain, isBusy } from '../base/errors.ts';
import { type CompleteOptions } from '../base/options.ts';
import { RECHECK_MS } from '../dialing/client.ts';
import { SlotNotServedError } from '../dialing/cluster.ts';

/**
 * The backoff is reset only after a connection has lasted this long. Otherwise, a server that drops every connection
 * immediately would be flooded with reconnects.
 */
const STABLE_AFTER_MS = 2_000;

/**
 * Why a ready connection was lost. `command`: one that will not be sent again has caused it. `refusal`: the server has
 * refused a command, or has left it unanswered on two connections. `cut`: anything else.
 */
export type Loss = 'command' | 'refusal' | 'cut';

export interface Retry {
  readonly delayMs: number;
  /** False if the server is reachable but not ready, which does not count as a failed attempt. */
  readonly isCounted: boolean;
}

export class RetryPolicy {
  readonly #servers: readonly RedisServer[];
  readonly #options: CompleteOptions;
  #serverIndex = 0;
  #attempt = 0;
  /** Time since which the server has been reachable but busy or loading. */
  #busySince: number | null = null;
  #wasEverReady = false;

  constructor(servers: readonly RedisServer[], options: CompleteOptions) {
    this.#servers = options.failover === 'shuffle' ? shuffled(servers) : servers;
    this.#options = options;
  }

  /** The server that is in use, or that the next attempt goes to. */
  get server(): RedisServer {
    return this.#servers[this.#serverIndex] as RedisServer;
  }

  /** Number of failed attempts since the connection was last stable. */
  get attempt(): number {
    return this.#attempt;
  }

  get wasEverReady(): boolean {
    return this.#wasEverReady;
  }

  /** Starts a new series of attempts, with `server` if it is given. */
  reset(server?: RedisServer): void {
    if (server !== undefined) this.#serverIndex = this.#servers.indexOf(server);
    this.#attempt = 0;
    this.#busySince = null;
  }

  onReady(): void {
    this.#wasEverReady = true;
    this.#busySince = null;
  }

  /** Records the loss of a connection that was ready for `livedMs`. */
  recordLoss(livedMs: number, loss: Loss): void {
    if (loss === 'command' || livedMs >= STABLE_AFTER_MS) this.#attempt = 0;
    // Each reconnect between repeated cuts succeeds, so they must not add up to long delays, or to giving up. The count
    // stays in the second round, whose delay prevents a flood.
    else if (loss === 'cut') this.#attempt = Math.min(this.#attempt, 2 * this.#servers.length - 1);
  }

  /** Records that the server is busy or loading. Returns true if that has lasted longer than `busyLimitMs`. */
  isBusyForTooLong(): boolean {
    this.#busySince ??= performance.now();
    return performance.now() - this.#busySince >= (this.#options.busyLimitMs ?? Infinity);
  }

  /**
   * Returns the retry that follows a closed socket, and selects its server. Returns null to give up.
   *
   * @param isRedirect - true if `error` is a cluster's redirect, which is followed even without `retryOnLoss`
   * @param only - the only server that the connection may use (lead.ts)
   */
  next(error: Error | null, isRedirect: boolean, only?: RedisServer): Retry | null {
    if (only !== undefined && only !== this.server) {
      this.reset(only);
      return { delayMs: 0, isCounted: false };
    }
    if ((isBusy(error) || error instanceof SlotNotServedError) && !this.isBusyForTooLong()) {
      // The server is reachable but cannot serve us yet, so check again soon, without counting a failed attempt. If the
      // reason is that no Redis Cluster node serves our keys' hash slot, switch to the next configured URL, which may
      // lead to a healthy part of the cluster.
      if (error instanceof SlotNotServedError) this.#failOver();
      return { delayMs: RECHECK_MS, isCounted: false };
    }
    this.#attempt += 1;
    if (this.#shouldGiveUp(error, isRedirect)) return null;
    if (only === undefined) this.#failOver();
    // As in Celery, fail over to the next server immediately, and back off only after all servers have been tried.
    const round = this.#attempt / (only === undefined ? this.#servers.length : 1);
    return { delayMs: Number.isInteger(round) ? backoffMs(this.#options.backoff, round) : 0, isCounted: true };
  }

  #shouldGiveUp(error: Error | null, isRedirect: boolean): boolean {
    const { maxRetries, retryOnConnect, retryOnLoss, retryRefusals } = this.#options;
    if (maxRetries && this.#attempt > maxRetries) return true;
    if (this.#wasEverReady) return !retryOnLoss && !isRedirect;
    const { final, ofServer } = explain(error);
    const isRefused = final && !(retryRefusals && ofServer === true);
    // Give up if a retry cannot fix the error (`isRefused`), or if retries at startup are disabled. With several URLs,
    // first try each of them once, because another server may accept the connection.
    return (isRefused || !retryOnConnect) && this.#attempt >= this.#servers.length;
  }

  #failOver(): void {
    this.#serverIndex = (this.#serverIndex + 1) % this.#servers.length;
  }
}

/** Shuffles all but the first item. Celery: kombu 5.6.2, Connection.__init__ always starts with the first URL. */
function shuffled<T>(items: readonly T[]): T[] {
  const mixed = [...items];
  for (let last = mixed.length - 1; last > 1; last--) {
    const other = 1 + Math.floor(Math.random() * last);
    [mixed[last], mixed[other]] = [mixed[other] as T, mixed[last] as T];
  }
  return mixed;
}
