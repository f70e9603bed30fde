/**
 * Tells monitors and other workers that this worker is alive: worker-online, a heartbeat every few seconds, and worker-offline
 * as its last event. Counterpart: celery/worker/heartbeat.py Heart, 5.6.3.
 *
 * Differs from Celery: every worker receives every heartbeat, so their cost grows with the square of the cluster's size. In a
 * large cluster the interval grows. Monitors allow for that, since they read it from the event's `freq`.
 */
import { loadavg } from 'node:os';
import type { EventDispatcher } from '../../events/dispatcher.ts';
import { SOFTWARE } from './software.ts';
import type { WorkerState } from '../request/state.ts';
import { setInterval } from '../../util/async/timers.ts';

/** What the command `heartbeat` answers with. Celery: worker/control.py heartbeat, 5.6.3. */
export const ASKED_FREQ = 5;

/** Heartbeats that a worker hears in a second, at most. */
const MOST_HEARD = 25;

export interface HeartOptions {
  readonly events: EventDispatcher;
  readonly intervalSeconds: number;
  /** The number of other workers, if the interval may grow with it. @defaultValue the interval is fixed */
  readonly others?: () => number;
  readonly state: WorkerState;
  readonly beforeSending: () => void;
}

export class Heart {
  readonly #options: HeartOptions;
  #timer: NodeJS.Timeout | undefined;
  /** Whole intervals until the next heartbeat. */
  #left = 0;
  #lookedAt = 0;

  constructor(options: HeartOptions) {
    this.#options = options;
  }

  start(): void {
    const { events, intervalSeconds } = this.#options;
    if (!events.isEnabled) return;
    this.#beat('worker-online');
    this.#lookedAt = performance.now();
    this.#timer = setInterval(() => this.#look(), intervalSeconds * 1000);
  }

  /** Idempotent. Sends nothing if the heart was not started. */
  stop(): void {
    if (this.#timer === undefined) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
    // Buffered task events must come before worker-offline.
    this.#options.events.flush();
    this.#beat('worker-offline');
  }

  #look(): void {
    const now = performance.now();
    // The event loop was blocked: meanwhile a thread sent heartbeats, and promised the next one soon.
    const isLate = now - this.#lookedAt > 1500 * this.#options.intervalSeconds;
    this.#lookedAt = now;
    this.#left -= 1;
    if (this.#left <= 0 || isLate) this.#beat('worker-heartbeat');
  }

  #beat(type: string): void {
    const { events, intervalSeconds, others, state, beforeSending } = this.#options;
    beforeSending();
    this.#left = Math.max(1, Math.ceil((others?.() ?? 0) / MOST_HEARD / intervalSeconds));
    events.send(type, {
      freq: this.#left * intervalSeconds,
      active: state.active.size,
      processed: state.processed,
      loadavg: loadavg().map((load) => Math.round(load * 100) / 100),
      ...SOFTWARE,
    });
  }
}
