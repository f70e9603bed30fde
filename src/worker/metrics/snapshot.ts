/** Numbers that describe the worker at this moment, for metrics and probes. */
import type { RateLimits } from '../gates/rate-limits.ts';
import type { Dispatcher } from '../consumer/dispatcher.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { WorkerState } from '../request/state.ts';

export interface WorkerFigures {
  readonly isConsuming: boolean;
  /** Running tasks by the queue they came from. */
  readonly active: ReadonlyMap<string, number>;
  /** Received, waiting for a slot. */
  readonly reserved: number;
  /** Waiting for their rate limit. */
  readonly limited: number;
  /** Messages that this worker holds by its lease and has not acknowledged. */
  readonly held: number;
  readonly prefetchCount: number;
  readonly pool: { readonly size: number; readonly concurrency: number; readonly capacity: number };
  readonly reconnects: number;
  /** Messages that were held here until others took them over. */
  readonly leaseLosses: number;
  /** Redis may throw away tasks or results when its memory is full. */
  readonly mayEvict: boolean;
}

export interface FigurePorts {
  readonly isConsuming: boolean;
  /** The queues it consumes. */
  readonly queues: readonly string[];
  readonly state: WorkerState;
  readonly dispatcher: Dispatcher;
  readonly rateLimits: RateLimits;
  readonly pool: Pool;
  readonly reconnects: number;
  readonly leaseLosses: number;
  readonly mayEvict: boolean;
}

export function workerFigures(ports: FigurePorts): WorkerFigures {
  const { isConsuming, queues, state, dispatcher, rateLimits, pool, reconnects, leaseLosses, mayEvict } = ports;
  const active = new Map(queues.map((queue) => [queue, 0]));
  let held = state.reserved.length + rateLimits.size + state.starting.size;
  for (const { delivery, isAcknowledged } of state.active) {
    active.set(delivery.queue, (active.get(delivery.queue) ?? 0) + 1);
    if (!isAcknowledged) held += 1;
  }
  const { size, concurrency, capacity } = pool;
  return {
    isConsuming,
    active,
    reserved: state.reserved.length,
    limited: rateLimits.size,
    held,
    prefetchCount: dispatcher.prefetchCount,
    pool: { size, concurrency, capacity },
    reconnects,
    leaseLosses,
    mayEvict,
  };
}
