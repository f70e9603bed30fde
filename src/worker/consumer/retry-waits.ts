/**
 * Decides whether a run keeps its slot while a step waits for its retry. A suspension would drop the handler, and with it
 * each `finally` that frees a limiter or ends a transaction. Unlike a run that waits for a child, it lends no slot, because
 * the next tasks are likely to need what it holds.
 */
import type { RetryWait } from '../../tasks/context/context.ts';
import { elapsedMsOf, timeLimitsOf } from '../pool/base/time-limits.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';

const MAX_DELAY_MS = 30_000;

export interface RetryWaitsPorts {
  readonly state: Pick<WorkerState, 'active'>;
  readonly slots: () => number;
  readonly queueSlots: Readonly<Record<string, number>> | undefined;
  /** Returns true if the worker waits for the runs of this queue to end. */
  readonly isDraining: (queue: string) => boolean;
}

export class RetryWaits {
  readonly #ports: RetryWaitsPorts;
  /** When each run's last delay ends, and how long it has waited by then. */
  readonly #waits = new WeakMap<Request, { readonly until: number; readonly totalMs: number }>();

  constructor(ports: RetryWaitsPorts) {
    this.#ports = ports;
  }

  /** Returns true if the run may wait in its slot, and counts it as waiting for that time. */
  admit(request: Request, { delayMs, attemptMs }: RetryWait): boolean {
    const { state, slots, queueSlots, isDraining } = this.#ports;
    const { queue } = request.delivery;
    // After an early acknowledgment, only a suspension makes the task survive its worker.
    if (delayMs > MAX_DELAY_MS || request.isAcknowledged) return false;
    // A suspension renews the time limits. So the delay and the next attempt must leave time for the rest of the handler.
    const { hard, soft } = timeLimitsOf(request);
    const restMs = Math.min(hard ?? Infinity, soft ?? Infinity) * 1000 - elapsedMsOf(request);
    if (delayMs + attemptMs > restMs / 2) return false;
    const now = performance.now();
    const others = [...state.active].filter((other) => other !== request);
    const waiting = others.filter((other) => (this.#waits.get(other)?.until ?? 0) > now);
    // A run that is at work may be waiting for this one's limiter, and would then never end.
    if (isDraining(queue) && waiting.length === others.length) return false;
    const last = this.#waits.get(request) ?? { until: now, totalMs: 0 };
    const until = Math.max(last.until, now + delayMs);
    const totalMs = last.totalMs + Math.round(until - Math.max(last.until, now));
    // Endless retries must not keep the only slot forever.
    const fits = (size: number, count: number): boolean =>
      size === 1 ? totalMs <= MAX_DELAY_MS : count < Math.floor(size / 2);
    const inQueue = waiting.filter(({ delivery }) => delivery.queue === queue);
    if (!fits(slots(), waiting.length) || !fits(queueSlots?.[queue] ?? Infinity, inQueue.length)) return false;
    this.#waits.set(request, { until, totalMs });
    return true;
  }
}
