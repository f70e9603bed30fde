/**
 * Creates and connects a worker's components. worker.ts starts and stops them.
 *
 * The components depend on each other cyclically. Many receive this object itself, and may read a component that is
 * created later only when they are called.
 */
import type { Backend } from '../backend/backend.ts';
import { brokerSettings, type BrokerSettings } from '../broker/base/settings.ts';
import { Channel } from '../broker/channel.ts';
import type { CoreApp } from '../client/app.ts';
import type { Feature } from '../client/feature.ts';
import type { Config } from '../config/config.ts';
import { IllegalStateError } from '../errors.ts';
import type { EventDispatcher } from '../events/dispatcher.ts';
import type { Logger } from '../log.ts';
import { acceptSet } from '../protocol/serializers/serializers.ts';
import type { TaskRuntime } from '../tasks/context/context.ts';
import { reportSettled } from '../tasks/tracing/instruments.ts';
import { Background } from '../util/async/background.ts';
import { systemClock as clock } from '../util/async/clock.ts';
import { maxParsableBytes } from '../util/system/heap.ts';
import { logReconnectFailed } from './broker-loss.ts';
import { followUps, type FollowUps } from './canvas/follow-ups.ts';
import { runInTaskContext } from './canvas/send-in-context.ts';
import { Acceptance } from './consumer/acceptance.ts';
import { createReceiver } from './consumer/consumer.ts';
import { DecodeGuard } from './consumer/decode-guard.ts';
import { Dispatcher } from './consumer/dispatcher.ts';
import { Gates, type GateOrder } from './consumer/gates.ts';
import { budgetBytes, MemoryBudget } from './consumer/memory-budget.ts';
import { prefetchBytes } from './consumer/prefetch-bytes.ts';
import type { Receiver } from './consumer/receiver.ts';
import { RevokedMessages } from './consumer/revoked-messages.ts';
import { Transit } from './consumer/transit.ts';
import type { CommandTable } from './control/command.ts';
import { FallbackResponder } from './control/fallback-responder.ts';
import { mailboxBinding } from './control/remote-control.ts';
import { CoreGates } from './gates/core-gates.ts';
import { CrashIsolation } from './gates/crash-isolation.ts';
import { QueueSlots } from './gates/queue-slots.ts';
import { RateLimits } from './gates/rate-limits.ts';
import type { WorkerOptions } from './options.ts';
import { HEARTBEAT_SECONDS, PeerServices } from './peer-services.ts';
import { Autoscaler } from './pool/base/autoscale.ts';
import { HookLimit } from './pool/base/hook-limit.ts';
import type { Pool } from './pool/base/pool.ts';
import { workerRuntime } from './pool/base/runtime.ts';
import { Terminator } from './pool/base/terminate.ts';
import { createPool } from './pool/create.ts';
import { QueuePauses } from './queue-pauses.ts';
import { openEvents } from './reporting/events.ts';
import { TaskEvents } from './reporting/task-events.ts';
import type { TaskObserver } from './reporting/task-observer.ts';
import { emitInternalError } from './reporting/worker-signals.ts';
import { WorkerState } from './request/state.ts';
import { compileTaskTypes, type TaskType } from './request/task-type.ts';
import { Features, type WorkerFeature } from './settling/features.ts';
import { sendRetry } from './settling/retry-message.ts';
import { Settlement } from './settling/settle.ts';
import { UnfinishedTasks } from './unfinished-tasks.ts';
import { Credit } from '../redis/memory/credit.ts';
import { FreedMemory } from './settling/freed-memory.ts';

/** The features of a worker, their remote control commands, and the order of all gates. */
export interface Composition extends GateOrder {
  readonly features: readonly WorkerFeature[];
  readonly commands: CommandTable;
}

/** The worker's start and stop, as its components see them. */
interface Lifecycle {
  readonly signal: AbortSignal;
  readonly isStopping: () => boolean;
  /** Called before the first message is fetched. */
  readonly prepare: () => Promise<void>;
  readonly beforeHeartbeat: () => void;
  /** Called when a remote control command requests a shutdown. */
  readonly shutdownRequested: (reason: string) => void;
  /** Called when the worker has stopped trying to reconnect to the broker. */
  readonly gaveUp: (error: Error) => void;
}

export class Parts {
  readonly app: CoreApp;
  readonly config: Config;
  readonly logger: Logger;
  readonly nodename: string;
  readonly observer: TaskObserver | undefined;
  /** Aborted when the worker stops. */
  readonly signal: AbortSignal;
  readonly isStopping: () => boolean;
  /** The accepted content types, of both task messages and remote control messages. */
  readonly accept: ReadonlySet<string>;
  readonly maxBodyBytes: number;
  readonly state: WorkerState;
  readonly broker: BrokerSettings;
  readonly credit: Credit;
  readonly background = new Background((what, error) =>
    this.logger.critical(`Unexpected failure of ${what}`, { error }),
  );
  readonly pool: Pool;
  readonly memory: MemoryBudget;
  readonly rateLimits: RateLimits;
  /** Undefined if no queue has its own concurrency. */
  readonly queueSlots: QueueSlots | undefined;
  readonly channel: Channel;
  readonly events: EventDispatcher;
  readonly taskEvents: TaskEvents;
  /** Undefined if the pool's size is fixed. */
  readonly autoscaler: Autoscaler | undefined;
  readonly crashIsolation: CrashIsolation;
  readonly dispatcher: Dispatcher;
  readonly coreGates: CoreGates;
  readonly revoked: RevokedMessages;
  readonly acceptance: Acceptance = new Acceptance(this);
  readonly unfinished: UnfinishedTasks = new UnfinishedTasks(this);
  readonly transit: Transit = new Transit(this);
  readonly park = this.transit.park;
  readonly pauses: QueuePauses = new QueuePauses(this);

  // `open` sets the following fields. No message arrives before that, but the worker can be stopped.

  /** The registered tasks, by name. */
  types: ReadonlyMap<string, TaskType> = new Map();
  features = new Features([]);
  gates: Gates = new Gates(this, { onArrival: [], withSlot: [] });
  followUps!: FollowUps;
  settlement!: Settlement;
  receiver!: Receiver;
  /** Stays undefined in an isolated worker. */
  peers: PeerServices | undefined;
  #backend: Backend | undefined;

  readonly #decodeGuard: DecodeGuard = new DecodeGuard(this);
  readonly #options: WorkerOptions;
  readonly #lifecycle: Lifecycle;
  readonly #runtime: TaskRuntime<CoreApp>;
  readonly #fallbackResponder: FallbackResponder | undefined;

  constructor(app: CoreApp, options: WorkerOptions, features: readonly Feature[], lifecycle: Lifecycle) {
    const { config, logger } = app;
    this.#options = options;
    this.#lifecycle = lifecycle;
    this.app = app;
    this.config = config;
    this.logger = logger;
    this.nodename = options.nodename;
    this.observer = options.observer;
    this.signal = lifecycle.signal;
    this.isStopping = lifecycle.isStopping;
    this.accept = acceptSet(config.acceptContent);
    this.maxBodyBytes = config.celeriacMaxMessageBytes;
    const { queueConcurrency, queues } = options;
    this.queueSlots = queueConcurrency === undefined ? undefined : new QueueSlots(this, queueConcurrency, queues);
    this.state = new WorkerState(config);
    this.broker = brokerSettings(config, 'read');
    this.credit = Credit.of(config);
    const runtime = workerRuntime({ app, features, backend: () => this.backend, events: () => this.events });
    this.#runtime = { ...runtime, stopping: this.signal };
    this.pool = createPool({
      ...options,
      name: options.pool,
      config,
      logger,
      runtime: this.#runtime,
      running: () => this.state.active,
    });
    this.memory = this.#createMemoryBudget();
    this.rateLimits = this.#createRateLimits();
    this.#fallbackResponder = this.#createFallbackResponder();
    this.channel = this.#createChannel();
    this.events = openEvents({ app, redis: this.channel.redis, broker: this.broker, options });
    this.taskEvents = new TaskEvents(this.events);
    this.autoscaler = this.#createAutoscaler();
    this.crashIsolation = this.#createCrashIsolation();
    this.dispatcher = this.#createDispatcher();
    this.coreGates = new CoreGates(this);
    this.revoked = new RevokedMessages(this);
  }

  get backend(): Backend {
    if (this.#backend === undefined) throw new IllegalStateError('the worker is not started');
    return this.#backend;
  }

  /** Creates the components that need the app's tasks or the result backend. */
  open(backend: Backend, compose: (parts: Parts) => Composition): void {
    const { app, config, logger } = this;
    this.#backend = backend;
    this.types = compileTaskTypes(app.registry, config, logger);
    for (const [name, { rateLimit }] of this.types) this.rateLimits.set(name, rateLimit);
    this.followUps = followUps({ app, backend, runtime: this.#runtime, logger });
    app.watchFollowUps();
    const composition = compose(this);
    const features = [this.revoked, new FreedMemory(this), ...composition.features, this.memory, this.queueSlots];
    this.features = new Features(features.filter((feature) => feature !== undefined));
    this.gates = new Gates(this, composition);
    this.settlement = this.#createSettlement();
    this.receiver = createReceiver(this);
    if (this.#options.isIsolated !== true) this.peers = this.#createPeers(composition.commands);
  }

  #createMemoryBudget(): MemoryBudget {
    return new MemoryBudget({
      maxBytes: budgetBytes(this.pool.name),
      logger: this.logger,
      background: this.background,
      isBroadcast: (delivery) => this.channel.isBroadcast(delivery),
      whenDelivered: () => this.channel.whenDelivered(),
      requeue: (requests) => this.unfinished.undoFetch(requests),
      changed: () => this.channel.demandChanged(),
    });
  }

  #createRateLimits(): RateLimits {
    return new RateLimits({
      isShortOfMemory: () => this.memory.isHalfFull,
      clock,
      isDisabled: this.config.workerDisableRateLimits,
      throttled: () => this.channel.throttled,
      isRevokedOrExpired: (request) => this.coreGates.isRevokedOrExpired(request),
      resume: (request) => this.gates.resume(request, true),
      wantsMore: () => (this.channel.waiting ?? this.channel).poll(),
    });
  }

  /** Returns undefined for the pools whose tasks cannot block the worker's event loop. */
  #createFallbackResponder(): FallbackResponder | undefined {
    const { config, broker, nodename, accept } = this;
    const { pool, withoutHeartbeat = false, heartbeatIntervalSeconds = HEARTBEAT_SECONDS } = this.#options;
    if (pool === 'prefork' || pool === 'threads') return undefined;
    const intervalSeconds = withoutHeartbeat ? null : heartbeatIntervalSeconds;
    return new FallbackResponder({ config, broker, nodename, accept, intervalSeconds });
  }

  #createChannel(): Channel {
    const { config, broker, logger, nodename } = this;
    return new Channel({
      ...broker,
      logger,
      nodename,
      bindings: config.workerEnableRemoteControl ? [mailboxBinding(broker, config.controlExchange, nodename)] : [],
      queues: this.#options.queues,
      exchangeTypes: this.app.queues.exchangeTypes,
      leaseSeconds: config.celeriacLeaseSeconds,
      recoveryIntervalSeconds: config.celeriacRecoveryInterval,
      loopBlockLimitSeconds: loopBlockLimitSeconds(this),
      fallbackResponder: this.#fallbackResponder?.threadSpec,
      maxMessageBytes: config.celeriacMaxMessageBytes,
      maxParsableBytes: maxParsableBytes(),
      quarantineMaxLength: config.celeriacQuarantineMaxLength,
      recordsCrashes: config.celeriacMaxCrashes > 0,
      withoutMaintenance: this.#options.isIsolated === true,
      prepare: this.#lifecycle.prepare,
      demand: () => this.dispatcher.demand(),
      queueRoom: this.queueSlots?.room,
      deliver: (deliveries) => this.#decodeGuard.receive(deliveries),
      ...(config.workerCancelLongRunningTasksOnConnectionLoss
        ? { onTakenOver: (isLost) => this.unfinished.terminateTakenOver(isLost) }
        : {}),
      onWaiting: async () => {
        for (const feature of this.features.all) if (!this.isStopping()) await feature.foundWaitLists?.();
      },
      readPauses: () => this.pauses.read(),
      onRejoined: () => {
        this.pauses.readSoon();
        for (const feature of this.features.all) feature.rejoined?.();
      },
      onGaveUp: (error) => {
        logReconnectFailed(error, broker.connection, logger);
        this.#lifecycle.gaveUp(error);
      },
    });
  }

  #createAutoscaler(): Autoscaler | undefined {
    const { state, pool, logger } = this;
    const { autoscale } = this.#options;
    if (autoscale === undefined) return undefined;
    const quantity = (): number => state.reserved.length + state.starting.size + state.active.size;
    return new Autoscaler({
      ...autoscale,
      pool,
      logger,
      clock,
      quantity,
      changed: () => this.dispatcher.poolChanged(),
    });
  }

  #createDispatcher(): Dispatcher {
    const { state, pool, channel, autoscaler, observer, logger } = this;
    return new Dispatcher({
      state,
      pool,
      channel,
      observer,
      stages: this,
      crashIsolation: this.crashIsolation,
      prefetchMultiplier: this.#options.prefetchMultiplier,
      prefetchBytes: prefetchBytes(),
      memory: this.memory,
      ...(autoscaler && { maxSlots: () => (autoscaler.max * pool.concurrency) / pool.size }),
      isAlone: () => this.peers?.isAlone === true,
      limited: () => this.rateLimits.excess,
      started: (request) => {
        // A resumed job has loaded its arguments since it arrived.
        if (request.isAdopted) this.memory.count(request);
        this.taskEvents.started(request);
        observer?.started(request);
      },
      failed: (request, error) => {
        logger.critical(`Task ${request.name}[${request.id}] INTERNAL ERROR`, { error });
        emitInternalError(request, error, logger);
      },
    });
  }

  #createCrashIsolation(): CrashIsolation {
    return new CrashIsolation({
      maxCrashes: this.config.celeriacMaxCrashes,
      isolates: this.pool.isolates,
      activeRequests: () => [...this.state.active, ...this.state.starting],
      recordRun: (isolationRun) => this.channel.membership.recordIsolationRun(isolationRun),
      isDecoding: () => this.#decodeGuard.isBusy,
      requeueWaiting: (except) => {
        if (this.peers?.isAlone === true) return;
        this.background.run('requeuing waiting tasks', this.unfinished.requeueReserved(except));
      },
      changed: () => this.dispatcher.poolChanged(),
      logger: this.logger,
      clock,
    });
  }

  #createSettlement(): Settlement {
    const { app, config, backend, logger, features, observer } = this;
    const runtime = this.#runtime;
    const hooks = new HookLimit(this.pool, clock);
    return new Settlement({
      backend,
      logger,
      features,
      observer,
      followUps: this.followUps,
      events: this.taskEvents,
      hostname: this.nodename,
      hidesArguments: config.celeriacHideArguments,
      isRedisFull: () => this.credit.isNeeded,
      maxCrashes: config.celeriacMaxCrashes,
      stopSignal: this.signal,
      successful: this.state.successful,
      report: (request, settled) => runInTaskContext(request, runtime, (task) => reportSettled(task, settled)),
      finish: (request, ending) => hooks.finish(request, ending),
      sendRetry: (request, outcome) =>
        runInTaskContext(request, runtime, () => sendRetry(app.sender, config, request, outcome)),
    });
  }

  #createPeers(featureCommands: CommandTable): PeerServices {
    const { app, nodename, broker, channel, backend, state, pool, dispatcher, rateLimits, types, events } = this;
    return new PeerServices({
      app,
      nodename,
      broker,
      channel,
      backend,
      state,
      pool,
      dispatcher,
      rateLimits,
      types,
      events,
      featureCommands,
      autoscaler: this.autoscaler,
      accept: this.accept,
      maxBodyBytes: this.maxBodyBytes,
      flags: this.#options,
      terminator: new Terminator({
        pool,
        clock,
        graceSeconds: this.config.celeriacTerminateGrace,
        logger: this.logger,
        isRunning: (request) => request.isRunning,
        giveUp: (request, outcome) => void dispatcher.forceSettle(request, outcome),
      }),
      discardRevoked: (names) => this.revoked.end(names),
      onRevoked: async (ids) => {
        for (const feature of this.features.all) await feature.revoked?.(ids);
      },
      transit: this.transit,
      readPauses: () => this.pauses.readSoon(),
      shutdown: this.#lifecycle.shutdownRequested,
      beforeHeartbeat: () => {
        this.#fallbackResponder?.updateCounts(app.clock.value, state);
        this.#lifecycle.beforeHeartbeat();
      },
    });
  }
}

/**
 * Returns how many seconds the event loop may be blocked before the worker kills itself. As in Celery, a time limit of
 * 0 counts as unset.
 */
export function loopBlockLimitSeconds({ config, broker }: Pick<Parts, 'config' | 'broker'>): number {
  const { celeriacLoopBlockLimit, taskTimeLimit: hard } = config;
  return celeriacLoopBlockLimit || (hard ? hard + 30 : broker.visibilityTimeoutSeconds);
}
