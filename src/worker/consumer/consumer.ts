/**
 * Wires together the stages that a message passes through in a worker, from receipt to acknowledgement. ARCHITECTURE.md
 * describes each stage and where the message is acknowledged.
 *
 *   Receiver.receive -> strategy -> Gates.admit -> Dispatcher.reserve -> Acceptance.accept -> Gates.mayStart
 *     -> Pool.run -> Settlement.settle -> Delivery.ack
 */
import { jobKeys } from '../../features/jobs/store/keys.ts';
import type { Backend } from '../../backend/backend.ts';
import { Checkpoint } from '../../features/jobs/run/checkpoint.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import { ANY_PYTHON_TASK } from '../../broker/holding/needs.ts';
import type { Celeriac } from '../../client/app.ts';
import type { TaskRuntime } from '../../tasks/context/context.ts';
import type { Background } from '../../util/async/background.ts';
import { reportSettled } from '../../tasks/tracing/instruments.ts';
import { systemClock } from '../../util/async/clock.ts';
import { Acceptance } from './acceptance.ts';
import { followUps } from '../canvas/follow-ups.ts';
import { openJobGate, type JobGate } from '../../features/jobs/worker/job-gate.ts';
import { HookLimit } from '../pool/base/hook-limit.ts';
import type { Pool } from '../pool/base/pool.ts';
import { DebounceGate } from '../../features/admission/worker/debounce-gate.ts';
import type { LimitGate } from '../../features/admission/worker/limit-gate.ts';
import { planMapStep, type MapGatePorts } from '../../features/admission/worker/map-gate.ts';
import { PythonLocks } from '../../features/admission/worker/python-locks.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import { Receiver } from './receiver.ts';
import { runInTaskContext } from '../canvas/send-in-context.ts';
import { sendRetry } from '../settling/retry-message.ts';
import { Settlement } from '../settling/settle.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { TaskEvents } from '../reporting/task-events.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';
import { compileTaskTypes, type TaskType } from '../request/task-type.ts';
import type { UniqueGate } from '../../features/admission/worker/unique-gate.ts';
import { failUnknownTask } from './unknown-task.ts';
import { zoneOf } from '../../config/zone.ts';
import { createFailureRecorder } from '../../features/history/worker/failure-history.ts';
import { RerunDelay } from '../../features/history/worker/rerun-delay.ts';
import { HistoryKeys } from '../../features/history/keys.ts';
import { CleanupHooks } from '../settling/features.ts';
import { ReceivedReporter } from '../reporting/task-received.ts';
import { Gates } from './gates.ts';
import { createStrategy, replaceMessage, type Strategy, type StrategyPorts } from './strategy.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { Channel } from '../../broker/channel.ts';
import { pythonConsumers } from '../../broker/places/python-consumers.ts';
import { RevokedMessages } from './revoked-messages.ts';

export interface ConsumerPorts {
  readonly app: Celeriac;
  readonly backend: Backend;
  readonly nodename: string;
  readonly channel: Channel;
  readonly broker: BrokerSettings;
  /**
   * Returns the ID under which this worker process is registered in Redis. It changes if the worker was considered dead
   * and registers again.
   */
  readonly instance: () => string;
  /**
   * Given IDs of worker processes that were considered dead, returns those that turned out to be alive and so did not
   * crash.
   */
  readonly outlived: (instances: readonly string[]) => Promise<string[]>;
  /** Aborted when the worker stops. */
  readonly stopSignal: AbortSignal;
  readonly state: WorkerState;
  readonly pool: Pool;
  readonly runtime: TaskRuntime<Celeriac>;
  readonly rateLimits: RateLimits;
  /** Returns the check that enforces the limits shared by all workers, or undefined if no task or queue has limits. */
  readonly limits: () => LimitGate | undefined;
  /** Returns the check that enforces the `unique` task option, or undefined if no task has that option. */
  readonly unique: () => UniqueGate | undefined;
  readonly events: TaskEvents;
  readonly observer: TaskObserver | undefined;
  readonly background: Background;
  /** The content types that are accepted. */
  readonly accept: ReadonlySet<string>;
  readonly maxBodyBytes: number;
  /** Leaves a message in Redis, owned by no worker, until its ETA (Unix seconds). */
  readonly park: (delivery: Delivery, etaSeconds: number) => Promise<void>;
  /** Requeues a request whose checks before the start were still in progress when the worker began to stop. */
  readonly requeue: (request: Request) => Promise<void>;
  /**
   * Requeues a message that needs a task which is not registered here, for another worker on the queue. Returns false if
   * no worker has that task, or with `onlyToPython` if Python is not known to share the queue.
   */
  readonly leave: (delivery: Delivery, task: string, onlyToPython: boolean) => Promise<boolean>;
  /** Adds a request to the list of requests that wait for a free slot. */
  readonly reserve: (request: Request) => void;
  /** Called when the worker may have capacity for more messages. */
  readonly demandChanged: () => void;
}

export interface Consumer {
  readonly receiver: Receiver;
  /** The registered tasks, by name. */
  readonly types: ReadonlyMap<string, TaskType>;
  readonly gates: Gates;
  readonly acceptance: Acceptance;
  readonly cleanupHooks: CleanupHooks;
  readonly revoked: RevokedMessages;
  readonly settlement: Settlement;
  /**
   * Handles jobs (tasks that can be paused and resumed). Undefined without a result backend, because job state is
   * stored there.
   */
  readonly jobs: JobGate | undefined;
}

export function openConsumer(ports: ConsumerPorts): Consumer {
  const { app, backend, nodename, state, pool, runtime, events, observer, background, accept, maxBodyBytes } = ports;
  const { config, logger } = app;
  const { celeriacHideArguments: hidesArguments, celeriacMaxCrashes: maxCrashes } = config;
  const followers = followUps({ app, backend, runtime, logger });
  const jobs = openJobGate(app, backend, {
    followUps: followers,
    nodename,
    instance: ports.instance,
    signal: ports.stopSignal,
    successful: state.successful,
    park: ports.park,
    recall: (id, atMs) => void revoked.endAt(id, atMs),
    requeue: ports.requeue,
  });
  const revoked: RevokedMessages = new RevokedMessages({
    state,
    logger,
    rateLimits: ports.rateLimits,
    channel: ports.channel,
    settings: ports.broker,
    gates: () => gates,
    signal: ports.stopSignal,
  });
  app.watchFollowUps();
  const pythonLocks = new PythonLocks(app);
  const debounce: DebounceGate = new DebounceGate({
    logger,
    channel: ports.channel,
    keys: ports.broker.keys,
    signal: ports.stopSignal,
    removeWaiting: (matches) => [...state.unreserveAll((each) => !matches(each)), ...ports.rateLimits.remove(matches)],
    left: (request) => cleanupHooks.left(request),
    replaceMessage: async (request, raw) => {
      await replaceMessage(request, raw, strategyPorts);
      events.received(request.type, request.headers, request);
    },
    resources: {
      areNeeded: (request) =>
        request.type.definition.options.unique !== undefined || ports.limits()?.appliesTo(request) === true,
      exchange: async (request) => {
        if ((await ports.unique()?.exchangeKey(request)) !== false)
          return (await ports.limits()?.exchangePermit(request)) ?? true;
        await ports.limits()?.giveUpPermit(request);
        return false;
      },
      giveUpPermit: async (request) => ports.limits()?.giveUpPermit(request),
    },
    state,
    park: ports.park,
  });
  const cleanupHooks = new CleanupHooks([
    debounce,
    pythonLocks,
    revoked,
    {
      ending: (request) => ports.limits()?.ending(request),
      left: (request) => ports.limits()?.left(request),
    },
    {
      ending: (request, end) => ports.unique()?.ending(request, end),
      left: (request) => ports.unique()?.left(request),
    },
    {
      ending: (request, { kind }) =>
        kind === 'discarded' && jobs?.isRunning(request.delivery) === true ? jobs.withdraw(request) : undefined,
    },
  ]);
  const hooks = new HookLimit(pool, systemClock);
  const rerunDelay = new RerunDelay(ports.channel.redis, new HistoryKeys(ports.broker.keys));
  const settlement = new Settlement({
    rerunDelay,
    backend,
    jobs,
    clearCheckpoint: (id) =>
      new Checkpoint(id, '', () => backend.values, { keys: jobKeys(config) })
        .clear()
        .catch((error: unknown) => logger.warn(`the checkpoint of task ${id} was not deleted`, { error })),
    followUps: followers,
    logger,
    events,
    hostname: nodename,
    hidesArguments,
    maxCrashes,
    recordFailure: createFailureRecorder(config, { redis: ports.channel.redis, keys: ports.broker.keys }, logger),
    stopSignal: ports.stopSignal,
    successful: state.successful,
    mayEnd: (request) => debounce.mayEnd(request),
    cleanupHooks,
    observer,
    report: (request, settled) => runInTaskContext(request, runtime, async (task) => reportSettled(task, settled)),
    finish: (request, ending) => hooks.finish(request, ending),
    sendRetry: (request, outcome) =>
      runInTaskContext(request, runtime, () => sendRetry(app.sender, config, request, outcome)),
  });
  const { unique, limits, rateLimits, outlived, park, reserve } = ports;
  const mapPorts: MapGatePorts = {
    logger,
    definitionOf: (task) => types.get(task)?.definition,
    hasPythonConsumer: async (queue) =>
      (await pythonConsumers(ports.channel.redis, ports.broker.keys, queue, config.celeriacNeighbourMemory)).length > 0,
  };
  const gates: Gates = new Gates({
    state,
    settlement,
    cleanupHooks,
    observer,
    background,
    jobs,
    unique,
    limits,
    rateLimits,
    maxCrashes,
    outlived,
    park,
    reserve,
    pythonLocks,
    debounce,
    planMapStep: (request) => planMapStep(request, mapPorts),
    arrivals: new ReceivedReporter(events, logger),
    onDecided: ports.demandChanged,
  });
  const acceptance = new Acceptance({
    gates,
    state,
    pool,
    backend,
    settlement,
    followUps: followers,
    jobs,
    background,
    logger,
  });
  const unknown = {
    rerunDelay,
    backend,
    followUps: followers,
    events,
    observer,
    hidesArguments,
    resultExtended: config.resultExtended,
    logger,
  };
  const leave = async (delivery: Delivery, task: string, onlyToPython = false): Promise<boolean> => {
    // A message that has just arrived through a blocking pop cannot be moved until it is in `unacked`.
    if (delivery.isArriving) await delivery.whenHeld();
    const isLeft = await ports.leave(delivery, task, onlyToPython);
    // A wait list hands a message to any worker that has the task in its header.
    if (isLeft) await ports.limits()?.giveUpPermit({ delivery });
    return isLeft;
  };
  const receiver: Receiver = new Receiver({
    logger,
    background,
    accept,
    maxBodyBytes,
    hidesArguments,
    strategyOf: (name) => strategies.get(name),
    rejectUnknown: async (delivery, task, error) => {
      if (!(await leave(delivery, task.task))) await failUnknownTask(delivery, task, error, unknown);
    },
    leaveToPython: (delivery) => leave(delivery, ANY_PYTHON_TASK, true),
  });
  const types = compileTaskTypes(app.registry, config, logger);
  const strategyPorts: StrategyPorts = {
    gates,
    hostname: nodename,
    timezone: zoneOf(config),
    readBody: (envelope) => receiver.readBody(envelope),
    isRegistered: (task) => types.has(task),
    leave,
  };
  const strategies = new Map<string, Strategy>();
  for (const [name, type] of types) {
    rateLimits.set(name, type.rateLimit);
    strategies.set(name, createStrategy(type, strategyPorts));
  }
  return { receiver, types, gates, acceptance, cleanupHooks, revoked, settlement, jobs };
}
