/**
 * Sends the events that show monitors and other workers that this worker is alive: worker-online, a heartbeat every few
 * seconds, and finally worker-offline. Counterpart: celery/worker/heartbeat.py Heart, 5.6.3.
 *
 * Differs from Celery: the interval increases when there are many workers. Every worker receives every heartbeat, so
 * the total cost grows quadratically with their number. Monitors adapt, because they read the interval from the event's
 * `freq` field.
 */
import { loadavg } from 'node:os';
import type { EventDispatcher } from '../../events/dispatcher.ts';
import type { EventFields } from '../../events/event.ts';
import { SOFTWARE } from './software.ts';
import type { WorkerState } from '../request/state.ts';
import { setInterval } from '../../util/async/timers.ts';

/**
 * The `freq` value of the event sent in response to the `heartbeat` command. Counterpart: worker/control.py heartbeat,
 * 5.6.3.
 */
export const REQUESTED_HEARTBEAT_FREQ = 5;

/**
 * Maximum number of heartbeats that a worker should receive per second. The interval is lengthened to stay below this.
 */
const MAX_HEARTBEATS_PER_SECOND = 25;

export interface HeartOptions {
  readonly events: EventDispatcher;
  readonly intervalSeconds: number;
  /**
   * Returns the number of other workers, which is used to scale the heartbeat interval.
   * @defaultValue none, so the interval is fixed
   */
  readonly others?: () => number;
  readonly state: WorkerState;
  readonly beforeSending: () => void;
}

export class Heart {
  readonly #options: HeartOptions;
  #timer: NodeJS.Timeout | undefined;
  /** Number of timer ticks left until the next heartbeat. */
  #ticksLeft = 0;
  #tickedAt = 0;

  constructor(options: HeartOptions) {
    this.#options = options;
  }

  /**
   * Differs from Celery: a worker takes messages before it is online. So the event says since when, or a manager would
   * attribute its first tasks to an earlier process with the same name.
   */
  start(consumingSinceMs: number): void {
    const { events, intervalSeconds } = this.#options;
    if (!events.isEnabled) return;
    this.#beat('worker-online', { celeriac_consuming_since: consumingSinceMs / 1000 });
    this.#tickedAt = performance.now();
    this.#timer = setInterval(() => this.#tick(), intervalSeconds * 1000);
  }

  /** Sends worker-offline and stops the heartbeats. Idempotent, and sends nothing if they were never started. */
  stop(): void {
    if (this.#timer === undefined) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
    // Flush buffered task events first, so that worker-offline is the last event.
    this.#options.events.flush();
    this.#beat('worker-offline');
  }

  #tick(): void {
    const now = performance.now();
    // With many workers, a heartbeat is sent only every few ticks. But send one now if this tick is late (1.5
    // intervals), which means that the event loop was blocked. During the block, a helper thread
    // (control/fallback-responder.ts) sent heartbeats that announced one per tick, so monitors would consider the
    // worker offline if it waited longer.
    const isLate = now - this.#tickedAt > 1500 * this.#options.intervalSeconds;
    this.#tickedAt = now;
    this.#ticksLeft -= 1;
    if (this.#ticksLeft <= 0 || isLate) this.#beat('worker-heartbeat');
  }

  #beat(type: string, fields?: EventFields): void {
    const { events, intervalSeconds, others, state, beforeSending } = this.#options;
    beforeSending();
    this.#ticksLeft = Math.max(1, Math.ceil((others?.() ?? 0) / MAX_HEARTBEATS_PER_SECOND / intervalSeconds));
    events.send(type, {
      freq: this.#ticksLeft * intervalSeconds,
      active: state.active.size,
      processed: state.processed,
      loadavg: loadavg().map((load) => Math.round(load * 100) / 100),
      ...SOFTWARE,
      ...(state.blockedBy !== undefined && { celeriac_blocked_by: state.blockedBy }),
      ...fields,
    });
  }
}
