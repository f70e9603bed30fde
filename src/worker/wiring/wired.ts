/**
 * The parts of a worker, as the functions in this folder see them. Parts call each other in cycles, so a function may use a part
 * that is created later only inside a callback. parts.ts has the order.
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
import type { Cluster } from '../peer-services.ts';
import type { Deputy } from '../control/fallback-responder.ts';
import type { Dispatcher } from '../consumer/dispatcher.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { QueuePauses } from '../queue-pauses.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import type { OptionalGates } from '../consumer/optional-gates.ts';
import type { Road } from '../consumer/consumer.ts';
import type { WorkerState } from '../request/state.ts';
import type { TaskEvents } from '../reporting/task-events.ts';
import type { Unfinished } from '../unfinished-tasks.ts';
import type { WorkerOptions } from '../options.ts';

export interface PartsPorts {
  readonly isStopping: () => boolean;
  /** Called before the first message is taken. */
  readonly prepare: () => Promise<void>;
  readonly beforeHeartbeat: () => void;
  /** Remote control asked for the end of the worker. */
  readonly shutdownRequested: (reason: string) => void;
  /** The connection to the broker was given up. */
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
  /** Undefined if tasks cannot block the event loop. */
  readonly deputy: Deputy | undefined;
  readonly channel: Channel;
  readonly events: EventDispatcher;
  readonly taskEvents: TaskEvents;
  /** Undefined if the pool's size is fixed. */
  readonly autoscaler: Autoscaler | undefined;
  readonly dispatcher: Dispatcher;
  readonly unfinished: Unfinished;
  readonly pauses: QueuePauses;
  /** Throws until the worker has opened the result backend. */
  readonly backend: Backend;
  /** Both are undefined until then. */
  readonly road: Road | undefined;
  readonly cluster: Cluster | undefined;
}
