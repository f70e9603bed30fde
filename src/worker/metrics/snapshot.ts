/** A snapshot of the worker's current state, for metrics and health probes. */
import type { Channel } from '../../broker/channel.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import type { Dispatcher } from '../consumer/dispatcher.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { WorkerState } from '../request/state.ts';

export interface WorkerSnapshot {
  readonly isConsuming: boolean;
  /** Number of running tasks, by source queue. */
  readonly active: ReadonlyMap<string, number>;
  /** Number of received tasks that are waiting for a free slot. */
  readonly reserved: number;
  /** Number of received tasks that are waiting for their rate limit. */
  readonly limited: number;
  /** Number of messages that this worker has taken and not yet acknowledged. */
  readonly held: number;
  readonly prefetchCount: number;
  readonly pool: { readonly size: number; readonly concurrency: number; readonly capacity: number };
  readonly reconnects: number;
  /** Number of messages that other workers took over because they considered this worker dead. */
  readonly leaseLosses: number;
  /** True if Redis's eviction policy can delete tasks or results when its memory is full. */
  readonly mayEvict: boolean;
}

/** The components that a worker lacks until its tasks are loaded. */
interface Consuming {
  readonly channel: Pick<Channel, 'queues' | 'reconnects' | 'leaseLosses'>;
  readonly dispatcher: Dispatcher;
  readonly rateLimits: RateLimits;
}

export function workerSnapshot(
  { state, pool }: { readonly state: WorkerState; readonly pool: Pool },
  consuming: Consuming | undefined,
  { isConsuming, mayEvict }: Pick<WorkerSnapshot, 'isConsuming' | 'mayEvict'>,
): WorkerSnapshot {
  const { queues = [], reconnects = 0, leaseLosses = 0 } = consuming?.channel ?? {};
  const limited = consuming?.rateLimits.size ?? 0;
  const active = new Map(queues.map((queue) => [queue, 0]));
  let held = state.reserved.length + limited + state.starting.size;
  for (const { delivery, isAcknowledged } of state.active) {
    active.set(delivery.queue, (active.get(delivery.queue) ?? 0) + 1);
    if (!isAcknowledged) held += 1;
  }
  const { size, concurrency, capacity } = pool;
  return {
    isConsuming,
    active,
    reserved: state.reserved.length,
    limited,
    held,
    prefetchCount: consuming?.dispatcher.prefetchCount ?? 0,
    pool: { size, concurrency, capacity },
    reconnects,
    leaseLosses,
    mayEvict,
  };
}
