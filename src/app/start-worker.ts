/**
 * Runs a worker inside your own program: `const worker = await startWorker(app)`. Your program stays in control of
 * process signals, logging and exit.
 *
 * The `celeriac worker` command runs a standalone process instead, and adds health probes, a state file and an embedded
 * beat (src/cli/worker/run-worker.ts).
 */
import { hostname } from 'node:os';
import { loadTaskModules, type AppSource } from '../client/app-source.ts';
import type { Celeriac } from '../app/app.ts';
import { assertRequiredSettings } from '../config/required-variables.ts';
import { ConfigError } from '../errors.ts';
import { workerNodename } from '../protocol/nodename.ts';
import { nearestOption } from '../util/values/nearest.ts';
import { flushTelemetry } from '../tasks/tracing/flush.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import type { PoolName } from '../worker/pool/create.ts';
import type { StopMode } from '../worker/worker.ts';

/** Options of `startWorker`. They correspond to the options of `celeriac worker`. */
export interface StartWorkerOptions {
  /** The worker's node name. `%h` is replaced with the host name. @defaultValue celery@%h */
  readonly hostname?: string;
  /** The queues to consume from. @defaultValue the queues in the app's settings */
  readonly queues?: readonly string[];
  /** The pool that runs tasks. @defaultValue the `worker_pool` setting */
  readonly pool?: PoolName;
  /**
   * Maximum number of tasks that run at the same time. 0 selects the pool's default. The `solo` pool always runs one.
   * @defaultValue the `worker_concurrency` setting
   */
  readonly concurrency?: number;
  /**
   * By queue: the maximum number of its tasks in this worker, running or prefetched. `{ bulk: 8 }` keeps the remaining
   * slots free for the other queues.
   * @defaultValue every queue may use all slots
   */
  readonly queueConcurrency?: Readonly<Record<string, number>>;
  /**
   * The module that exports the app, in the same format as `-A`. The `prefork` and `threads` pools load it in each
   * child.
   * @defaultValue none
   */
  readonly module?: string;
}

/** A worker that runs inside your program. `startWorker` returns it. */
export interface StartedWorker {
  /** The worker's node name, as shown in monitors. */
  readonly nodename: string;
  /** Resolves with the error if the worker gives up reconnecting to the broker and cannot continue. */
  readonly failure: Promise<Error>;
  /**
   * Stops the worker: requeues prefetched tasks, waits for running tasks and closes the app's connections. With
   * `'cold'`, running tasks are aborted instead. Idempotent.
   */
  stop(mode?: StopMode): Promise<void>;
  /** Calls `stop()` at the end of an `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

const OPTIONS: readonly string[] = [
  'hostname',
  'queues',
  'pool',
  'concurrency',
  'queueConcurrency',
  'module',
] satisfies (keyof StartWorkerOptions)[];

/**
 * Starts a worker in the current process. Resolves once it is consuming tasks.
 * @throws ConfigError, BrokerConnectionError
 * @example
 * ```ts
 * import { Celeriac, startWorker } from 'celeriac';
 *
 * const app = new Celeriac('images', { brokerUrl: 'redis://localhost:6379/0' });
 * const worker = await startWorker(app, { concurrency: 10, queues: ['thumbnails'] });
 * await worker.stop();
 * ```
 */
export async function startWorker(app: Celeriac, options: StartWorkerOptions = {}): Promise<StartedWorker> {
  checkArguments(app, options);
  // Import lazily, so that programs that only send tasks do not load the worker code.
  const [{ Worker }, { defaultConcurrency, poolNamed }, { settingsWarnings }] = await Promise.all([
    import('./worker.ts'),
    import('../worker/pool/create.ts'),
    import('../worker/settings-warnings.ts'),
  ]);
  const { config, logger } = app;
  const nodename = workerNodename(options.hostname ?? null, hostname());
  const pool = poolNamed(options.pool ?? config.workerPool);
  if (pool === undefined) {
    const from = options.pool === undefined ? 'worker_pool' : 'startWorker: pool';
    throw new ConfigError(`${from}: there is no pool "${String(options.pool ?? config.workerPool)}"`);
  }
  if (!Array.isArray(options.queues ?? []))
    throw new ConfigError(`startWorker: queues must be a list of names, not ${JSON.stringify(options.queues)}`);
  const concurrency = normalizeConcurrency(options.concurrency ?? config.workerConcurrency) || defaultConcurrency(pool);
  const source: AppSource | undefined =
    options.module === undefined ? undefined : { spec: options.module, cwd: process.cwd() };
  await loadTaskModules(app, source ?? { spec: null, cwd: process.cwd() });
  for (const warning of await settingsWarnings(app)) logger.warn(warning);
  assertRequiredSettings(config);
  const worker = new Worker(app, {
    nodename,
    pool,
    concurrency: pool === 'solo' ? 1 : concurrency,
    queues: app.queues.select({ include: options.queues, nodename }),
    queueConcurrency: options.queueConcurrency,
    prefetchMultiplier: config.workerDisablePrefetch ? 1 : config.workerPrefetchMultiplier,
    ...(source === undefined ? {} : { source }),
  });
  await worker.start();
  const stop = (mode: StopMode = 'warm'): Promise<void> => worker.stop(mode).finally(flushTelemetry);
  return { nodename, failure: worker.failure, stop, [Symbol.asyncDispose]: stop };
}

/** Validates the arguments at run time, since JavaScript callers can pass any value. @throws ConfigError */
function checkArguments(app: unknown, options: unknown): void {
  // Recognize the app by its properties. `instanceof` would reject an app that was created by another installed copy of
  // celeriac.
  if (!isObjectNotArray(app) || !('config' in app) || !('queues' in app))
    throw new ConfigError('startWorker: the first argument must be your app, as new Celeriac(...) makes it');
  if (!isObjectNotArray(options))
    throw new ConfigError('startWorker: the options must be an object, such as { concurrency: 10 }');
  for (const name of Object.keys(options)) {
    if (OPTIONS.includes(name)) continue;
    const nearest = nearestOption(name, OPTIONS);
    const hint = nearest === null ? `there are ${OPTIONS.join(', ')}` : `did you mean "${nearest}"?`;
    throw new ConfigError(`startWorker: unknown option "${name}"; ${hint}`);
  }
}

/**
 * Rounds the concurrency up to an integer. Returns 0 (the pool's default) for null.
 * @throws ConfigError for a negative number or NaN.
 */
function normalizeConcurrency(value: number | null): number {
  if (value === null) return 0;
  if (value >= 0) return Math.ceil(value);
  throw new ConfigError(`startWorker: concurrency must be a whole number from 1, not ${String(value)}`);
}
