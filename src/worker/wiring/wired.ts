/**
 * Types for the worker components that the factories in this folder receive. Components depend on each other
 * cyclically, so a factory may access a component that is created later only from inside a callback. parts.ts defines
 * the creation order.
 */
import type { Backend } from '../../backend/backend.ts';
import type { Channel } from '../../broker/channel.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../client/app.ts';
import type { Config } from '../../config/config.ts';
import type { EventDispatcher } from '../../events/dispatcher.ts';
import type { Logger } from '../../log.ts';
import type { TaskRuntime } from '../../tasks/context/context.ts';
import type { Background } from '../../util/async/background.ts';
import type { Autoscaler } from '../pool/base/autoscale.ts';
import type { PeerServices } from '../peer-services.ts';
import type { FallbackResponder } from '../control/fallback-responder.ts';
import type { Dispatcher } from '../consumer/dispatcher.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { QueuePauses } from '../queue-pauses.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import type { OptionalGates } from '../../features/admission/worker/admission.ts';
import type { Consumer } from '../consumer/consumer.ts';
import type { WorkerState } from '../request/state.ts';
import type { TaskEvents } from '../reporting/task-events.ts';
import type { UnfinishedTasks } from '../unfinished-tasks.ts';
import type { WorkerOptions } from '../options.ts';

export interface PartsPorts {
  readonly isStopping: () => boolean;
  /** Called before the first message is fetched. */
  readonly prepare: () => Promise<void>;
  readonly beforeHeartbeat: () => void;
  /** Called when a remote control command requests a shutdown. */
  readonly shutdownRequested: (reason: string) => void;
  /** Called when the worker has stopped trying to reconnect to the broker. */
  readonly gaveUp: (error: Error) => void;
}

export interface Wired {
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
  /**
   * Sends heartbeats and replies to `ping` while a task blocks the event loop. Undefined for pools whose tasks cannot
   * block it.
   */
  readonly fallbackResponder: FallbackResponder | undefined;
  readonly channel: Channel;
  readonly events: EventDispatcher;
  readonly taskEvents: TaskEvents;
  /** Undefined if the pool's size is fixed. */
  readonly autoscaler: Autoscaler | undefined;
  readonly dispatcher: Dispatcher;
  readonly unfinished: UnfinishedTasks;
  readonly pauses: QueuePauses;
  /** The result backend. Accessing it throws until the worker has opened it. */
  readonly backend: Backend;
  /** This field and the next are undefined until the result backend is opened. */
  readonly consumer: Consumer | undefined;
  readonly peers: PeerServices | undefined;
}
