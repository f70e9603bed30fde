/** What a worker is started with. */
import type { QueueDeclaration } from '../broker/routing/queue.ts';
import type { AppSource } from '../client/app-source.ts';
import type { LogMethod } from '../log.ts';
import type { ClusterFlags } from './peer-services.ts';
import type { AutoscaleRange } from './pool/base/autoscale.ts';
import type { PoolName } from './pool/create.ts';
import type { TaskObserver } from './reporting/task-observer.ts';

export interface WorkerOptions extends ClusterFlags {
  /** Full node name, `celery@host`. */
  readonly nodename: string;
  readonly pool: PoolName;
  readonly concurrency: number;
  readonly queues: readonly QueueDeclaration[];
  readonly prefetchMultiplier: number;
  /** Where the app comes from: pools prefork and threads load it again. */
  readonly source?: AppSource;
  /** The range in which the pool's size follows the load. */
  readonly autoscale?: AutoscaleRange | undefined;
  /** The log level for what tasks print in pools prefork and threads; null: it is not logged. @defaultValue null */
  readonly redirect?: LogMethod | null;
  /** Counts the outcomes of tasks. */
  readonly observer?: TaskObserver | undefined;
  /** Remote control asked for a warm shutdown. @defaultValue the worker stops */
  readonly onShutdownRequest?: () => void;
}
