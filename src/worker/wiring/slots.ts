/** Creates the components that schedule and run requests: the pool, the autoscaler and the dispatcher. */
import { systemClock } from '../../util/async/clock.ts';
import { Autoscaler } from '../pool/base/autoscale.ts';
import { Dispatcher } from '../consumer/dispatcher.ts';
import { prefetchBytes } from '../consumer/prefetch-bytes.ts';
import { CrashIsolation } from '../gates/crash-isolation.ts';
import { emitInternalError } from '../reporting/worker-signals.ts';
import { createPool } from '../pool/create.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { Consumer } from '../consumer/consumer.ts';
import type { Wired } from './wired.ts';

export function createWorkerPool(parts: Wired): Pool {
  const { options } = parts;
  return createPool({
    name: options.pool,
    concurrency: options.concurrency,
    nodename: options.nodename,
    config: parts.config,
    source: options.source,
    redirect: options.redirect,
    runtime: parts.runtime,
    running: () => parts.state.active,
    logger: parts.logger,
  });
}

export function createAutoscaler(parts: Wired): Autoscaler | undefined {
  const { autoscale } = parts.options;
  if (autoscale === undefined) return undefined;
  const { state } = parts;
  return new Autoscaler({
    ...autoscale,
    pool: parts.pool,
    quantity: () => state.reserved.length + state.starting.size + state.active.size,
    logger: parts.logger,
    clock: systemClock,
    changed: () => parts.dispatcher.poolChanged(),
  });
}

export function createDispatcher(parts: Wired): Dispatcher {
  const { options } = parts;
  return new Dispatcher({
    state: parts.state,
    crashIsolation: createCrashIsolation(parts),
    pool: parts.pool,
    prefetchMultiplier: options.prefetchMultiplier,
    prefetchBytes: prefetchBytes(),
    ...(parts.autoscaler === undefined ? {} : { maxSlots: () => maxSlots(parts) }),
    isAlone: () => parts.peers?.isAlone === true,
    limited: () => parts.rateLimits.excess,
    admitting: () => (parts.consumer?.gates.pending ?? 0) + (parts.gates.limits?.admitting ?? 0),
    skipsPrefetch: () => parts.gates.limits?.isFull === true,
    hasDueWaiters: () => parts.gates.limits?.hasDueWaiters === true,
    consumer: () => parts.consumer as Consumer,
    observer: options.observer,
    started: (request) => {
      parts.taskEvents.started(request);
      options.observer?.started(request);
    },
    failed: (request, error) => {
      parts.logger.critical(`Task ${request.name}[${request.id}] INTERNAL ERROR`, { error });
      emitInternalError(request, error, parts.logger);
    },
    changed: () => parts.channel.demandChanged(),
  });
}

/** Returns the number of slots that the pool has at its maximum autoscale size. */
function maxSlots(parts: Wired): number {
  const { size, concurrency } = parts.pool;
  return ((parts.autoscaler?.max ?? size) * concurrency) / size;
}

function createCrashIsolation(parts: Wired): CrashIsolation {
  return new CrashIsolation({
    maxCrashes: parts.config.celeriacMaxCrashes,
    isolates: parts.pool.isolates,
    acksLate: (request) =>
      request.acksLate || (request.type.jobsAckLate && parts.consumer?.jobs?.isJob(request) === true),
    activeRequests: () => [...parts.state.active, ...parts.state.starting],
    recordRun: (isolationRun) => parts.channel.recordIsolationRun(isolationRun),
    requeueWaiting: (except) => {
      if (parts.peers?.isAlone === true) return;
      parts.background.run('requeuing waiting tasks', parts.unfinished.requeueReserved(except));
    },
    changed: () => parts.dispatcher.poolChanged(),
    logger: parts.logger,
    clock: systemClock,
  });
}
