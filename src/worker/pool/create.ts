/** Creates the pool selected by the `-P` option. */
import { requireSource, type AppSource } from '../../client/app-source.ts';
import { isGiven, type Config } from '../../config/config.ts';
import { ConfigError } from '../../errors.ts';
import type { Logger, LogMethod } from '../../log.ts';
import type { TaskRuntime } from '../../tasks/context/context.ts';
import { usableCpus } from '../../util/system/cpus.ts';
import { memoryLimit } from '../../util/system/memory-limit.ts';
import type { Request } from '../request/request.ts';
import { AsyncPool } from './loop/async.ts';
import { ChildPool } from './parent/child-pool.ts';
import type { Pool } from './base/pool.ts';
import { processLauncher } from './parent/process-link.ts';
import { launchThread } from './parent/thread-link.ts';
import type { LoopBlockLimit } from '../../util/system/loop-block-limit.ts';

/**
 * How a worker runs tasks: concurrently on its event loop (`async`), one at a time (`solo`), in worker threads
 * (`threads`) or in child processes (`prefork`).
 */
export type PoolName = 'async' | 'solo' | 'threads' | 'prefork';

const POOLS: ReadonlyMap<string, PoolName> = new Map([
  ['async', 'async'],
  ['auto', 'async'],
  ['solo', 'solo'],
  ['threads', 'threads'],
  ['prefork', 'prefork'],
  ['processes', 'prefork'],
  // Accept the names of Celery's green-thread pools, so that existing settings work. Like them, `async` runs many
  // I/O-bound tasks in one process.
  ['eventlet', 'async'],
  ['gevent', 'async'],
]);

/** Resolves the `worker_pool` setting to a pool name. Returns undefined for an unknown name. */
export function poolNamed(setting: string | null): PoolName | undefined {
  return setting === null ? 'async' : POOLS.get(setting.toLowerCase());
}

export interface PoolOptions {
  readonly name: PoolName;
  /**
   * Number of concurrent tasks for `async`, or number of processes or threads for `prefork` and `threads`. `solo`
   * always has one slot.
   */
  readonly concurrency: number;
  /** The runtime for tasks in this process. It also serves the calls that tasks in children forward to the worker. */
  readonly runtime: TaskRuntime;
  readonly logger: Logger;
  /** Returns the requests that are currently running. */
  readonly running: () => Iterable<Request>;
  /** Called if a task runs in another process than the one that `assign` has named. */
  readonly reassigned?: ((request: Request) => void) | undefined;
  /** Raised for the tasks that run on the worker's own event loop. */
  readonly loopBlockLimit?: LoopBlockLimit;
  readonly config: Config;
  /** The worker's node name, such as `celery@host`. */
  readonly nodename: string;
  /** The module from which child processes and threads load the app. Required for `prefork` and `threads`. */
  readonly source?: AppSource | undefined;
  /** The level at which the stdout and stderr output of tasks in children is logged. Null disables the redirection. */
  readonly redirect?: LogMethod | null | undefined;
}

/** Typical memory usage of a child or the worker after warm-up. Node.js itself accounts for half of it. */
export const TYPICAL_BYTES = 64 * 1024 * 1024;

/**
 * Returns the default concurrency of a pool. `async` is meant for I/O-bound tasks, which are cheap. The other pools run
 * CPU-bound tasks, so they get one child per core, limited by the available memory. Celery always uses the number of
 * cores, which can be too many for a small container on a large machine.
 */
export function defaultConcurrency(pool: PoolName, cpus = usableCpus(), memoryBytes = memoryLimit()): number {
  if (pool === 'solo') return 1;
  if (pool === 'async') return 100;
  const maxByMemory = memoryBytes === null ? Infinity : Math.floor(memoryBytes / TYPICAL_BYTES) - 1;
  return Math.max(1, Math.min(cpus, maxByMemory));
}

/**
 * Default startup timeout for a child. Celery's default for `worker_proc_alive_timeout`, 4 s, assumes a fork, which
 * loads nothing. A Node.js child must load and perhaps compile the user's modules, so that setting applies only if it
 * is set explicitly.
 */
const ALIVE_SECONDS = 60;

/** @throws ConfigError if the pool's children need the app's module and it is unknown, or for prefork on Deno. */
export function createPool(options: PoolOptions): Pool {
  const { name, concurrency, config } = options;
  if (name === 'async' || name === 'solo')
    return new AsyncPool({ ...options, name, concurrency: name === 'solo' ? 1 : concurrency });
  if (name === 'prefork' && 'deno' in process.versions) {
    throw new ConfigError(
      'pool prefork does not work on Deno, whose child processes cannot open the sockets that connect them to the ' +
        'worker: use the pool threads, or run the worker with Node.js',
    );
  }
  return new ChildPool({
    ...options,
    name,
    launch: name === 'threads' ? launchThread : processLauncher(config.workerLostWait),
    size: concurrency,
    slots: config.celeriacChildConcurrency,
    spares: config.celeriacPoolSpares,
    source: requireSource(options.source, name),
    maxTasksPerChild: config.workerMaxTasksPerChild,
    maxMemoryKibibytes: config.workerMaxMemoryPerChild,
    aliveTimeoutSeconds: isGiven(config, 'worker_proc_alive_timeout') ? config.workerProcAliveTimeout : ALIVE_SECONDS,
    defaultLimits: { hard: config.taskTimeLimit, soft: config.taskSoftTimeLimit },
    redirect: options.redirect ?? null,
  });
}
