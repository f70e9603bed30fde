/**
 * Contains a worker's components, in creation order. The functions in wiring/ connect them, and worker.ts starts and
 * stops them.
 */
import type { Backend } from '../backend/backend.ts';
import type { Channel } from '../broker/channel.ts';
import { brokerSettings, type BrokerSettings } from '../broker/base/settings.ts';
import type { Celeriac } from '../client/app.ts';
import type { Config } from '../config/config.ts';
import { IllegalStateError } from '../errors.ts';
import type { EventDispatcher } from '../events/dispatcher.ts';
import type { Logger } from '../log.ts';
import type { TaskRuntime } from '../tasks/context/context.ts';
import { Background } from '../util/async/background.ts';
import type { Autoscaler } from './pool/base/autoscale.ts';
import type { PeerServices } from './peer-services.ts';
import type { FallbackResponder } from './control/fallback-responder.ts';
import type { Dispatcher } from './consumer/dispatcher.ts';
import { openEvents } from './reporting/events.ts';
import type { Pool } from './pool/base/pool.ts';
import type { QueuePauses } from './queue-pauses.ts';
import type { RateLimits } from './gates/rate-limits.ts';
import type { OptionalGates } from '../features/admission/worker/admission.ts';
import type { Consumer } from './consumer/consumer.ts';
import { workerRuntime } from './pool/base/runtime.ts';
import { WorkerState } from './request/state.ts';
import { TaskEvents } from './reporting/task-events.ts';
import type { UnfinishedTasks } from './unfinished-tasks.ts';
import type { WorkerOptions } from './options.ts';
import { createChannel, createPauses, createUnfinished, loopBlockLimitSeconds } from './wiring/broker.ts';
import { createPeerServices, createFallbackResponder } from './wiring/peers.ts';
import { createOptionalGates, createRateLimits, createConsumer } from './wiring/consumer.ts';
import { createAutoscaler, createDispatcher, createWorkerPool } from './wiring/slots.ts';
import type { PartsPorts, Wired } from './wiring/wired.ts';

export class Parts implements Wired {
  readonly app: Celeriac;
  readonly options: WorkerOptions;
  readonly ports: PartsPorts;
  readonly config: Config;
  readonly logger: Logger;
  readonly state: WorkerState;
  readonly broker: BrokerSettings;
  readonly background: Background;
  readonly runtime: TaskRuntime<Celeriac>;
  readonly pool: Pool;
  readonly gates: OptionalGates;
  readonly rateLimits: RateLimits;
  readonly fallbackResponder: FallbackResponder | undefined;
  readonly channel: Channel;
  readonly events: EventDispatcher;
  readonly taskEvents: TaskEvents;
  readonly autoscaler: Autoscaler | undefined;
  readonly dispatcher: Dispatcher;
  readonly unfinished: UnfinishedTasks;
  readonly pauses: QueuePauses;
  consumer: Consumer | undefined;
  peers: PeerServices | undefined;
  #backend: Backend | undefined;

  constructor(app: Celeriac, options: WorkerOptions, ports: PartsPorts) {
    this.app = app;
    this.options = options;
    this.ports = ports;
    this.config = app.config;
    this.logger = app.logger;
    this.state = new WorkerState(this.config);
    this.broker = brokerSettings(this.config, 'read');
    this.background = new Background((what, error) => {
      this.logger.critical(`Unexpected failure of ${what}`, { error });
    });
    this.runtime = workerRuntime({ app, backend: () => this.backend, events: () => this.events });
    this.pool = createWorkerPool(this);
    this.gates = createOptionalGates(this);
    this.rateLimits = createRateLimits(this);
    this.fallbackResponder = createFallbackResponder(this);
    this.channel = createChannel(this);
    this.events = openEvents({ app, redis: this.channel.redis, broker: this.broker, options });
    this.taskEvents = new TaskEvents(this.events);
    this.autoscaler = createAutoscaler(this);
    this.dispatcher = createDispatcher(this);
    this.unfinished = createUnfinished(this);
    this.pauses = createPauses(this);
  }

  get backend(): Backend {
    if (this.#backend === undefined) throw new IllegalStateError('the worker is not started');
    return this.#backend;
  }

  get loopBlockLimitSeconds(): number {
    return loopBlockLimitSeconds(this);
  }

  /**
   * Creates the components that need the result backend.
   *
   * @param stopSignal - aborted when the worker stops.
   * @returns the peer services, or undefined for an isolated worker
   */
  open(backend: Backend, stopSignal: AbortSignal): PeerServices | undefined {
    this.#backend = backend;
    this.consumer = createConsumer(this, stopSignal);
    if (this.options.isIsolated !== true) this.peers = createPeerServices(this, this.consumer.types);
    return this.peers;
  }
}
