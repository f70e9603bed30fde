/** Options for creating a worker. */
import type { QueueDeclaration } from '../broker/routing/queue.ts';
import type { AppSource } from '../client/app-source.ts';
import type { LogMethod } from '../log.ts';
import type { PeerFlags } from './peer-services.ts';
import type { AutoscaleRange } from './pool/base/autoscale.ts';
import type { PoolName } from './pool/create.ts';
import type { TaskObserver } from './reporting/task-observer.ts';

export interface WorkerOptions extends PeerFlags {
  /** The full node name, such as `celery@host`. */
  readonly nodename: string;
  readonly pool: PoolName;
  readonly concurrency: number;
  readonly queues: readonly QueueDeclaration[];
  /** By queue: the maximum number of its tasks in this worker, running or prefetched. */
  readonly queueConcurrency?: Readonly<Record<string, number>> | undefined;
  readonly prefetchMultiplier: number;
  /** The location of the app's module. The `prefork` and `threads` pools load it again in each child. */
  readonly source?: AppSource;
  /** The minimum and maximum pool size for autoscaling. */
  readonly autoscale?: AutoscaleRange | undefined;
  /**
   * The log level for stdout and stderr output of tasks in the `prefork` and `threads` pools. Null disables the
   * redirect.
   * @defaultValue null
   */
  readonly redirect?: LogMethod | null;
  /**
   * If true, the worker only runs the tasks of its queues. It does no recovery or cleanup for the broker, and has no
   * contact with other workers or monitors. @defaultValue false
   */
  readonly isIsolated?: boolean;
  /** Collects task metrics. */
  readonly observer?: TaskObserver | undefined;
  /** Called when a remote control command requests a warm shutdown. @defaultValue stops the worker */
  readonly onShutdownRequest?: () => void;
}
