/**
 * Task options: Celery's task attributes in camelCase, checked when the task is registered. Counterpart: the class
 * attributes of celery/app/task.py (5.6.3). Options that Celery reads from the app's settings stay undefined here when
 * a task does not set them (`from_config` there): the worker and the client fall back to the setting.
 */
import { ConfigError } from '../../errors.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { isBreakerOptions, type CircuitBreakerOptions } from '../context/breaker.ts';
import { isCacheOptions, type CacheOptions } from '../context/caching.ts';
import { type TaskContext } from '../context/context.ts';
import { type Middleware } from '../context/middleware.ts';
import { type ErrorKind } from '../outcome/failure.ts';
import { checkLimits, type LimitOptions } from './limit-options.ts';
import { nameHere } from './bullmq-names.ts';
import { isPythonLock, type PythonLock } from './python-lock.ts';
import { A_RATE, adviceOnRate, readRate } from '../context/rate.ts';
import { isResourceLimits, type ResourceLimits } from './resource-limits.ts';
import { isStandardSchema, type StandardSchema } from '../arguments/standard-schema.ts';
import { checkUnique, type UniqueOptions } from './unique-options.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';

/** Called around a task's run with its context; a hook may be asynchronous. */
export interface TaskHooks<Context = TaskContext> {
  /** Called before the handler. */
  readonly beforeStart?: (task: Context) => unknown;
  /** Called after the task succeeded. */
  readonly onSuccess?: (task: Context, result: unknown) => unknown;
  /** Called after the task failed for good, not before a retry. */
  readonly onFailure?: (task: Context, error: unknown) => unknown;
  /** Called when the task will run again, with the error that caused it (or the Retry itself). */
  readonly onRetry?: (task: Context, error: unknown) => unknown;
  /** Called last, with the state and the result or error. */
  readonly afterReturn?: (task: Context, state: string, result: unknown) => unknown;
  /** Called before a replacement for the task is sent, with its signature. */
  readonly onReplace?: (task: Context, signature: unknown) => unknown;
}

/** Options of a task. Those whose default is a setting take the app's value when they are left out. */
export interface TaskOptions<Context = TaskContext> extends TaskHooks<Context> {
  /** The first parameter of the handler is the running task. @defaultValue false */
  readonly bind?: boolean;
  /**
   * A zod object or another Standard Schema. The handler gets the one object that the schema makes of the arguments.
   * @defaultValue none
   */
  readonly args?: StandardSchema;
  /**
   * Names of the handler's parameters, without the running task. Needed only if celeriac cannot read them from the
   * source: for minified or bound functions. `'x'` is required unless the handler gives it a default, `'x?'` is
   * optional, `'*rest'` takes the remaining positional arguments, and `'**options'` at the end the remaining keyword
   * arguments as an object. With a schema: the names of positional arguments.
   * @defaultValue read from the handler's source
   */
  readonly params?: readonly string[];
  /**
   * A function `(task, next) => ...` around each run, or a list of them, inside those of `app.use` (write/middleware.md).
   * @defaultValue none
   */
  readonly middleware?: Middleware<Context> | readonly Middleware<Context>[];
  /** The client checks the arguments before it sends them. The worker always checks them. @defaultValue true */
  readonly typing?: boolean;
  /** How many retries before the task fails; null: no limit. @defaultValue 3 */
  readonly maxRetries?: number | null;
  /** Seconds before a retry without its own delay. @defaultValue 180 */
  readonly defaultRetryDelay?: number;
  /** Retry the task automatically after these errors. @defaultValue [] */
  readonly autoretryFor?: readonly ErrorKind[];
  /** Exceptions to autoretryFor. @defaultValue [] */
  readonly dontAutoretryFor?: readonly ErrorKind[];
  /**
   * Double the delay of automatic retries each time. true starts with 1 second, a number with that many.
   * @defaultValue false
   */
  readonly retryBackoff?: boolean | number;
  /** Longest delay of automatic retries, in seconds. @defaultValue 600 */
  readonly retryBackoffMax?: number;
  /** Use a random delay between 0 and the computed one. @defaultValue true */
  readonly retryJitter?: boolean;
  /**
   * Acknowledge the task after its run, not before. If its worker dies, the task runs again.
   * @defaultValue setting task_acks_late
   */
  readonly acksLate?: boolean;
  /**
   * With acksLate: also acknowledge a task that failed or reached its time limit.
   * @defaultValue setting task_acks_on_failure_or_timeout
   */
  readonly acksOnFailureOrTimeout?: boolean;
  /**
   * With acksLate: if the process of the task dies, put the task back into its queue.
   * @defaultValue setting task_reject_on_worker_lost
   */
  readonly rejectOnWorkerLost?: boolean;
  /**
   * If the process of the task dies, retry the task after defaultRetryDelay. Also works without acksLate.
   * @defaultValue setting task_retry_on_worker_lost
   */
  readonly retryOnWorkerLost?: boolean;
  /**
   * Keep tasks that failed for good as dead letters under this name, so that they can run again; null: do not keep
   * them. @defaultValue setting task_dead_letter_queue
   */
  readonly deadLetterQueue?: string | null;
  /** Store no state and no result. @defaultValue setting task_ignore_result */
  readonly ignoreResult?: boolean;
  /** With ignoreResult: store errors anyway. @defaultValue setting task_store_errors_even_if_ignored */
  readonly storeErrorsEvenIfIgnored?: boolean;
  /** Store the state STARTED when a run begins. @defaultValue setting task_track_started */
  readonly trackStarted?: boolean;
  /**
   * The task fails after this many seconds. If it has a process or thread of its own, that is ended. @defaultValue setting task_time_limit
   */
  readonly timeLimit?: number;
  /**
   * After this many seconds `task.signal` is aborted, so that the task can stop by itself.
   * @defaultValue setting task_soft_time_limit
   */
  readonly softTimeLimit?: number;
  /**
   * How much memory a run may use: `{ memory: 512 }` in MiB, or `{ memory: '512MB' }`. If it uses more, its process or
   * thread is ended, and the task fails with MemoryError. @defaultValue none
   */
  readonly resourceLimits?: ResourceLimits;
  /**
   * How often each worker starts the task: a number a second, or `'10/s'`, `'10/m'`, `'10/h'`; 0 or null: no limit.
   * @defaultValue setting task_default_rate_limit
   */
  readonly rateLimit?: number | string | null;
  /**
   * How many run at once, and how often one starts, on all workers together (write/limits.md): `{ concurrency: 5, rate:
   * '100/m', by: 'tenant_id' }`. With `by` there is a separate limit for each value of an argument. @defaultValue none
   */
  readonly limits?: LimitOptions;
  /**
   * Only one task with the same key waits or runs at a time, on all workers together (write/unique.md): `{ by: 'order_id',
   * until: 'done', onDuplicate: 'skip' }`. @defaultValue none
   */
  readonly unique?: UniqueOptions;
  /**
   * Free the lock that Python callers take with celery-once or celery-singleton (start/adopt.md): `{ library: 'celery-once' }`.
   * @defaultValue setting celeriac_python_tasks
   */
  readonly pythonLock?: PythonLock;
  /** Do not run the task after this many seconds, or this moment. @defaultValue none */
  readonly expires?: number | Date;
  /**
   * Priority of its messages, 0 to 255. On Redis 0 to 9 have an effect, and 0 is served first.
   * @defaultValue setting task_default_priority
   */
  readonly priority?: number;
  /** Queue of the task. @defaultValue setting task_default_queue, after the routes */
  readonly queue?: string;
  /** Exchange of its messages, together with `routingKey`. @defaultValue the queue's */
  readonly exchange?: string;
  /** Routing key of its messages. @defaultValue the queue's */
  readonly routingKey?: string;
  /** Serializer of its messages, such as `'json'`. @defaultValue setting task_serializer */
  readonly serializer?: string;
  /** Compression of its messages, such as `'gzip'`. @defaultValue setting task_compression */
  readonly compression?: string;
  /** Serializer of its results. @defaultValue setting result_serializer */
  readonly resultSerializer?: string;
  /** How many characters of the result logs and monitors show. @defaultValue 1024 */
  readonly resultreprMaxsize?: number;
  /** Store the ids of the tasks that a run sends with its result, as its children. @defaultValue true */
  readonly trail?: boolean;
  /** Send events of its runs to monitors, if the worker sends task events. @defaultValue true */
  readonly sendEvents?: boolean;
  /** Expected errors: stored as failures, but logged without alarm. @defaultValue [] */
  readonly throws?: readonly ErrorKind[];
  /**
   * Each run is a job, also one that was sent as a task: it is in lists, can be paused before it starts, and
   * acknowledges late unless `acksLate` is false. A job that a manager created is a job without this option too.
   * @defaultValue false
   */
  readonly job?: boolean;
  /**
   * A job can pause at each call of `task.progress` and `updateProgress`. Use it for loops without pause points.
   * Report only work that is done. @defaultValue false
   */
  readonly pauseOnProgress?: boolean;
  /**
   * Keep results under a key made from the arguments: `{ key: 'name:{argument}', ttl: seconds }`. A later run with the same
   * key returns the stored result.
   * @defaultValue none
   */
  readonly cache?: CacheOptions;
  /**
   * After several failures in a row, fail all runs immediately for a while: `{ failures, resetAfter, errors }`; true: with
   * defaults. @defaultValue none
   */
  readonly circuitBreaker?: true | CircuitBreakerOptions;
  /** How many seconds its results are kept; 0 or null: forever. @defaultValue setting result_expires */
  readonly resultExpires?: number | null;
}

/** Options with a value of their own whatever the settings say. */
type WithDefaults = Required<
  Pick<
    TaskOptions,
    | 'bind'
    | 'typing'
    | 'maxRetries'
    | 'defaultRetryDelay'
    | 'autoretryFor'
    | 'dontAutoretryFor'
    | 'retryBackoff'
    | 'retryBackoffMax'
    | 'retryJitter'
    | 'throws'
  >
>;

/** Checked and frozen options: Celery's own defaults filled in, undefined where the app's setting decides. */
export type ResolvedTaskOptions = WithDefaults & Omit<TaskOptions, keyof WithDefaults>;

const defaults: WithDefaults = {
  bind: false,
  typing: true,
  maxRetries: 3,
  defaultRetryDelay: 3 * 60,
  autoretryFor: [],
  dontAutoretryFor: [],
  retryBackoff: false,
  retryBackoffMax: 600,
  retryJitter: true,
  throws: [],
};

/** What a value must be, in words, and the test of it. */
interface Kind {
  readonly expected: string;
  readonly fits: (value: unknown) => boolean;
  /** Put behind the error. */
  readonly adviceOn?: (value: unknown) => string;
}

const isSeconds = (value: unknown): value is number =>
  typeof value === 'number' && Number.isFinite(value) && value >= 0;
const listOf = (fits: (value: unknown) => boolean) => (value: unknown) => Array.isArray(value) && value.every(fits);

const flag: Kind = { expected: 'true or false', fits: (value) => typeof value === 'boolean' };
const name: Kind = { expected: 'a name', fits: (value) => typeof value === 'string' && value !== '' };
const seconds: Kind = { expected: 'a number of seconds', fits: isSeconds };
const limit: Kind = { expected: 'a number of seconds above 0', fits: (value) => isSeconds(value) && value > 0 };
const hook: Kind = { expected: 'a function', fits: (value) => typeof value === 'function' };
const errors: Kind = {
  expected: 'a list of error classes or exception names',
  fits: listOf((value) => typeof value === 'function' || name.fits(value)),
};

/** One row for each option, so that none is unchecked; the compiler holds it against TaskOptions. */
const kinds: Readonly<Record<keyof TaskOptions, Kind>> = {
  bind: flag,
  args: { expected: 'a zod object (3.24 or later) or any other Standard Schema', fits: isStandardSchema },
  params: { expected: 'a list of parameter names', fits: listOf(name.fits) },
  middleware: {
    expected: 'a function (task, next) or a list of them',
    fits: (value) => hook.fits(value) || listOf(hook.fits)(value),
  },
  typing: flag,
  maxRetries: {
    expected: 'a whole number from 0, or null for no end',
    fits: (value) => value === null || (Number.isInteger(value) && isSeconds(value)),
  },
  defaultRetryDelay: seconds,
  autoretryFor: errors,
  dontAutoretryFor: errors,
  retryBackoff: {
    expected: 'true, false or a number of seconds',
    fits: (value) => flag.fits(value) || seconds.fits(value),
  },
  retryBackoffMax: seconds,
  retryJitter: flag,
  acksLate: flag,
  acksOnFailureOrTimeout: flag,
  rejectOnWorkerLost: flag,
  retryOnWorkerLost: flag,
  deadLetterQueue: { expected: 'a name or null', fits: (value) => value === null || name.fits(value) },
  ignoreResult: flag,
  storeErrorsEvenIfIgnored: flag,
  trackStarted: flag,
  // That the soft limit lies below the hard one is checked when a message is sent, as in Celery.
  timeLimit: limit,
  softTimeLimit: limit,
  resourceLimits: {
    expected: "{ memory } in MiB, or as a text such as '512MB'",
    fits: isResourceLimits,
  },
  rateLimit: {
    expected: A_RATE,
    fits: (value) => value === null || value === '' || readRate(value) !== undefined,
    adviceOn: adviceOnRate,
  },
  limits: { expected: "an object such as { concurrency: 5, by: 'tenant_id' }", fits: isObjectNotArray },
  unique: { expected: "an object such as { by: 'order_id' }", fits: isObjectNotArray },
  pythonLock: {
    expected: "{ library: 'celery-once' or 'celery-singleton', params, keys, unlockBeforeRun, keyPrefix }",
    fits: isPythonLock,
  },
  expires: {
    expected: 'a number of seconds or a Date',
    fits: (value) => isSeconds(value) || (value instanceof Date && !Number.isNaN(value.getTime())),
  },
  priority: {
    expected: 'a whole number from 0 to 255',
    fits: (value) => Number.isInteger(value) && isSeconds(value) && value <= 255,
  },
  queue: name,
  exchange: name,
  routingKey: name,
  serializer: name,
  compression: name,
  resultSerializer: name,
  resultreprMaxsize: {
    expected: 'a whole number from 1',
    fits: (value) => Number.isInteger(value) && limit.fits(value),
  },
  trail: flag,
  sendEvents: flag,
  throws: errors,
  job: flag,
  pauseOnProgress: flag,
  cache: { expected: "{ key: 'name:{argument}', ttl: seconds }", fits: isCacheOptions },
  circuitBreaker: { expected: 'true, or { failures, resetAfter, errors }', fits: isBreakerOptions },
  resultExpires: {
    expected: 'a number of seconds, or null for ever',
    fits: (value) => value === null || isSeconds(value),
  },
  beforeStart: hook,
  onSuccess: hook,
  onFailure: hook,
  onRetry: hook,
  afterReturn: hook,
  onReplace: hook,
};

/**
 * Checks a task's options and fills in Celery's defaults. An option that is undefined counts as left out.
 *
 * @throws ConfigError naming the task and the option.
 */
export function resolveTaskOptions(taskName: string, options: unknown): ResolvedTaskOptions {
  if (!isObjectNotArray(options)) {
    throw new ConfigError(`task "${taskName}": its options must be an object, not ${describe(options)}`);
  }
  const given: Record<string, unknown> = {};
  for (const [option, value] of Object.entries(options)) {
    if (!Object.hasOwn(kinds, option)) {
      const nearest = nearestName(option, Object.keys(kinds));
      const hint = nameHere(option, 'task') || (nearest === null ? '' : ` (did you mean "${nearest}"?)`);
      throw new ConfigError(`task "${taskName}": unknown option "${option}"${hint}`);
    }
    if (value === undefined) continue;
    const { expected, fits, adviceOn } = kinds[option as keyof TaskOptions];
    if (!fits(value)) {
      const wrong = `must be ${expected}, not ${describe(value)}${adviceOn?.(value) ?? ''}`;
      throw new ConfigError(`task "${taskName}": the option ${option} ${wrong}`);
    }
    given[option] = value;
  }
  if (given['limits'] !== undefined) {
    checkLimits(`task "${taskName}": limits`, given['limits']);
    if (given['limits'].rate !== undefined && given['rateLimit'] !== undefined && given['rateLimit'] !== null)
      throw new ConfigError(
        `task "${taskName}": rateLimit counts each worker for itself, limits.rate all of them together; give one of the two`,
      );
  }
  if (given['unique'] !== undefined)
    checkUnique(`task "${taskName}": unique`, given['unique'], given['ignoreResult'] === true);
  return Object.freeze({ ...defaults, ...given });
}

function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 80 ? `${value.slice(0, 80)}...` : value);
  if (typeof value === 'number' || typeof value === 'boolean' || value === null || value === undefined)
    return String(value);
  if (Array.isArray(value)) return 'a list';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}
