/** Creates the components that schedule and run requests: the pool, the autoscaler and the dispatcher. */
import { systemClock } from '../../util/async/clock.ts';
import { Autoscaler } from '../pool/base/autoscale.ts';
import { Dispatcher } from '../consumer/dispatcher.ts';
import { prefetchBytes } from '../consumer/prefetch-bytes.ts';
import { Trials } from '../gates/crash-isolation.ts';
import { announceInternalError } from '../reporting/worker-signals.ts';
import { createPool } from '../pool/create.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { Road } from '../consumer/consumer.ts';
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
    trials: createTrials(parts),
    pool: parts.pool,
    prefetchMultiplier: options.prefetchMultiplier,
    prefetchBytes: prefetchBytes(),
    ...(parts.autoscaler === undefined ? {} : { mostSlots: () => mostSlots(parts) }),
    isAlone: () => parts.cluster?.isAlone === true,
    limited: () => parts.rateLimits.excess,
    admitting: () => (parts.road?.gates.asking ?? 0) + (parts.gates.limits?.admitting ?? 0),
    takesNoneAhead: () => parts.gates.limits?.isFull === true,
    isAwaited: () => parts.gates.limits?.isAwaited === true,
    road: () => parts.road as Road,
    observer: options.observer,
    started: (request) => {
      parts.taskEvents.started(request);
      options.observer?.started(request);
    },
    failed: (request, error) => {
      parts.logger.critical(`Task ${request.name}[${request.id}] INTERNAL ERROR`, { error });
      announceInternalError(request, error, parts.logger);
    },
    changed: () => parts.channel.changed(),
  });
}

/** Returns the number of slots that the pool has at its maximum autoscale size. */
function mostSlots(parts: Wired): number {
  const { size, concurrency } = parts.pool;
  return ((parts.autoscaler?.max ?? size) * concurrency) / size;
}

function createTrials(parts: Wired): Trials {
  return new Trials({
    maxCrashes: parts.config.celeriacMaxCrashes,
    isolates: parts.pool.isolates,
    acksLate: (request) => request.acksLate || (request.type.jobsAckLate && parts.road?.jobs?.isJob(request) === true),
    begun: () => [...parts.state.active, ...parts.state.starting],
    note: (trial) => parts.channel.noteTrial(trial),
    leaveWaiting: (but) => {
      if (parts.cluster?.isAlone === true) return;
      parts.background.run('requeuing waiting tasks', parts.unfinished.leaveWaiting(but));
    },
    changed: () => parts.dispatcher.poolChanged(),
    logger: parts.logger,
    clock: systemClock,
  });
}
