/**
 * Grows and shrinks the pool according to the number of tasks that are waiting or running in this worker. Counterpart:
 * celery/worker/autoscale.py Autoscaler, 5.6.3.
 */
import type { Logger } from '../../../log.ts';
import type { Clock } from '../../../util/async/clock.ts';
import type { Pool } from './pool.ts';

export interface AutoscaleRange {
  readonly max: number;
  readonly min: number;
}

export interface AutoscalerOptions extends AutoscaleRange {
  readonly pool: Pool;
  /**
   * Returns the number of waiting and running tasks. Counterpart: Celery's reserved_requests, which includes running
   * tasks.
   */
  readonly quantity: () => number;
  readonly logger: Logger;
  readonly clock: Clock;
  /** Called when the min or max size changes, because the prefetch limit depends on it. */
  readonly changed: () => void;
}

const MIN_CHECK_INTERVAL_MS = 100;
const KEEPALIVE_SECONDS = 30;

export class Autoscaler {
  readonly #options: AutoscalerOptions;
  /** How long the pool waits after growing before it may shrink again. */
  readonly #keepaliveMs: number;
  #max: number;
  #min: number;
  #grewAt: number | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(options: AutoscalerOptions) {
    this.#options = options;
    this.#max = options.max;
    this.#min = options.min;
    this.#keepaliveMs = keepaliveFromEnv(options.logger) * 1000;
  }

  get max(): number {
    return this.#max;
  }

  start(): void {
    this.#cancelTimer = this.#options.clock.after(Math.max(this.#keepaliveMs, MIN_CHECK_INTERVAL_MS), () => {
      this.scale();
      this.start();
    });
  }

  stop(): void {
    this.#cancelTimer?.();
  }

  /** Resizes the pool to fit the current load. Called periodically and whenever a task arrives. */
  scale(): void {
    const { pool } = this.#options;
    const wanted = this.#quantity();
    const growTo = Math.min(wanted, this.#max);
    if (growTo > pool.size) {
      this.#grewAt = this.#options.clock.now();
      this.#grow(growTo - pool.size);
      return;
    }
    const shrinkTo = Math.max(wanted, this.#min);
    if (shrinkTo >= pool.size || this.#grewAt === undefined) return;
    if (this.#options.clock.now() - this.#grewAt > this.#keepaliveMs) this.#shrink(pool.size - shrinkTo);
  }

  /** Sets a new range and applies it immediately. Implements Celery's `autoscale` control command. */
  update({ max, min }: Partial<AutoscaleRange>): AutoscaleRange {
    const { pool, changed } = this.#options;
    if (max !== undefined) {
      this.#max = Math.max(1, max);
      if (this.#max < pool.size) this.#shrink(pool.size - this.#max);
    }
    if (min !== undefined) {
      this.#min = Math.max(1, min);
      if (this.#min > pool.size) this.#grow(this.#min - pool.size);
    }
    changed();
    return { max: this.#max, min: this.#min };
  }

  /** Returns the autoscaler's part of the `inspect stats` reply. */
  info(): Readonly<Record<'max' | 'min' | 'current' | 'qty', number>> {
    return { max: this.#max, min: this.#min, current: this.#options.pool.size, qty: this.#options.quantity() };
  }

  /**
   * Returns the number of processes needed for the waiting and running tasks. One process may run several tasks at
   * once.
   */
  #quantity(): number {
    const { pool, quantity } = this.#options;
    return Math.ceil((quantity() * pool.size) / pool.concurrency);
  }

  #grow(n: number): void {
    this.#options.logger.info(`Scaling up ${n} processes.`);
    this.#options.pool.grow(n);
  }

  #shrink(n: number): void {
    this.#options.logger.info(`Scaling down ${n} processes.`);
    this.#options.pool.shrink(n);
  }
}

function keepaliveFromEnv(logger: Logger): number {
  const given = process.env['AUTOSCALE_KEEPALIVE'] || KEEPALIVE_SECONDS;
  if (Number(given) >= 0) return Number(given);
  logger.warn(`AUTOSCALE_KEEPALIVE must be a number of seconds, not "${given}"; it counts as ${KEEPALIVE_SECONDS}`);
  return KEEPALIVE_SECONDS;
}
