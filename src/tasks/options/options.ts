/**
 * Task options are Celery's task attributes in camelCase. They are validated when the task is registered.
 * Counterpart: the class attributes of celery/app/task.py (5.6.3).
 *
 * An option whose default is an app setting (Celery's `from_config`) stays undefined if the task does not set it. The
 * worker and the client then fall back to the setting.
 */
import { ConfigError } from '../../errors.ts';
import { nearestOption } from '../../util/values/nearest.ts';
import { type CircuitBreakerOptions } from '../context/breaker.ts';
import { type CacheOptions } from '../context/caching.ts';
import { type TaskContext } from '../context/context.ts';
import { type Middleware } from '../context/middleware.ts';
import { type ErrorKind } from '../outcome/failure.ts';
import { checkLimits, checkOptionNames, type LimitOptions } from '../../features/admission/limits/options.ts';
import { bullmqHint } from './bullmq-names.ts';
import { type PythonLock } from '../../features/admission/unique/python-lock.ts';
import { RATE_DESCRIPTION, rateHint, readRate } from '../context/rate.ts';
import { bytesHint, parseMemory, type ResourceLimits } from './resource-limits.ts';
import { isStandardSchema, type StandardSchema } from '../arguments/standard-schema.ts';
import { checkUnique, type UniqueOptions } from '../../features/admission/unique/options.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';

/** Lifecycle hooks of a task. Each receives the running task and may be async. */
export interface TaskHooks<Context = TaskContext> {
  /** Called before the handler. */
  readonly beforeStart?: (task: Context) => unknown;
  /** Called after the task succeeded. */
  readonly onSuccess?: (task: Context, result: unknown) => unknown;
  /** Called after the task has failed permanently. Not called before a retry. */
  readonly onFailure?: (task: Context, error: unknown) => unknown;
  /** Called when the task will run again, with the error that caused it (or the Retry itself). */
  readonly onRetry?: (task: Context, error: unknown) => unknown;
  /** Called last, with the state and the result or error. */
  readonly afterReturn?: (task: Context, state: string, result: unknown) => unknown;
  /** Called with the replacement's signature before `task.replace()` sends it. */
  readonly onReplace?: (task: Context, signature: unknown) => unknown;
}

/** Options of a task. An omitted option whose default is a setting uses the app's value. */
export interface TaskOptions<Context = TaskContext> extends TaskHooks<Context> {
  /** If true, the handler receives the running task as its first parameter. @defaultValue false */
  readonly bind?: boolean;
  /**
   * A zod object or another Standard Schema that validates the arguments. The handler receives the parsed result as one
   * object.
   * @defaultValue none
   */
  readonly args?: StandardSchema;
  /**
   * The names of the handler's parameters, excluding the running task. Needed only if celeriac cannot read them from the
   * source, as with minified or bound functions. `'x'` is required unless the handler has a default for it, and `'x?'` is
   * optional. `'*rest'` receives the remaining positional arguments, and a final `'**options'` receives the remaining
   * keyword arguments as an object. With a schema, these are the names of the positional arguments.
   * @defaultValue read from the handler's source
   */
  readonly params?: readonly string[];
  /**
   * One or more functions `(task, next) => ...` that wrap each run. They run inside the middleware of `app.use`
   * (write/middleware.md).
   * @defaultValue none
   */
  readonly middleware?: Middleware<Context> | readonly Middleware<Context>[];
  /** Whether the client checks the arguments before sending. The worker always checks them. @defaultValue true */
  readonly typing?: boolean;
  /** Maximum number of retries before the task fails, or null for no limit. @defaultValue 3 */
  readonly maxRetries?: number | null;
  /** Delay in seconds for a retry that specifies no `countdown` or `eta`. @defaultValue 180 */
  readonly defaultRetryDelay?: number;
  /** Retry the task automatically after these errors. @defaultValue [] */
  readonly autoretryFor?: readonly ErrorKind[];
  /** Errors that are not retried automatically, even if they match `autoretryFor`. @defaultValue [] */
  readonly dontAutoretryFor?: readonly ErrorKind[];
  /**
   * Enables exponential backoff for automatic retries. `true` starts at 1 second, and a number sets the first delay in
   * seconds. It does not apply to `task.retry()`.
   * @defaultValue false
   */
  readonly retryBackoff?: boolean | number;
  /** Maximum backoff delay of automatic retries, in seconds. @defaultValue 600 */
  readonly retryBackoffMax?: number;
  /** Randomize each backoff delay between 0 and its computed value. @defaultValue true */
  readonly retryJitter?: boolean;
  /**
   * Acknowledge the task after its run, not before. If its worker dies, the task runs again.
   * @defaultValue setting task_acks_late
   */
  readonly acksLate?: boolean;
  /**
   * With `acksLate`, also acknowledge a task that failed or exceeded its time limit.
   * @defaultValue setting task_acks_on_failure_or_timeout
   */
  readonly acksOnFailureOrTimeout?: boolean;
  /**
   * With `acksLate`, requeue the task if its process dies.
   * @defaultValue setting task_reject_on_worker_lost
   */
  readonly rejectOnWorkerLost?: boolean;
  /**
   * If the process of the task dies, retry the task after defaultRetryDelay. Also works without acksLate.
   * @defaultValue setting task_retry_on_worker_lost
   */
  readonly retryOnWorkerLost?: boolean;
  /**
   * The dead letter queue that keeps permanently failed tasks, so that you can run them again. With null, they are not
   * kept.
   * @defaultValue setting task_dead_letter_queue
   */
  readonly deadLetterQueue?: string | null;
  /** Do not store the task's state or result. @defaultValue setting task_ignore_result */
  readonly ignoreResult?: boolean;
  /** Store errors even if `ignoreResult` is set. @defaultValue setting task_store_errors_even_if_ignored */
  readonly storeErrorsEvenIfIgnored?: boolean;
  /** Store the state STARTED when a run begins. @defaultValue setting task_track_started */
  readonly trackStarted?: boolean;
  /**
   * Hard time limit in seconds, after which the task fails. If the task has its own process or thread, that is killed.
   * @defaultValue setting task_time_limit
   */
  readonly timeLimit?: number;
  /**
   * After this many seconds `task.signal` is aborted, so that the task can stop by itself.
   * @defaultValue setting task_soft_time_limit
   */
  readonly softTimeLimit?: number;
  /**
   * Maximum memory of a run: `{ memory: 512 }` in MiB, or `{ memory: '512MB' }`. If a run exceeds it, its process or
   * thread is killed and the task fails with MemoryError.
   * @defaultValue none
   */
  readonly resourceLimits?: ResourceLimits;
  /**
   * Maximum start rate per worker: a number per second, or `'10/s'`, `'10/m'` or `'10/h'`. 0 or null means no limit.
   * @defaultValue setting task_default_rate_limit
   */
  readonly rateLimit?: number | string | null;
  /**
   * Concurrency and rate limits across all workers (write/limits.md). With `by`, each value of that argument has its
   * own limit: `{ concurrency: 5, rate: '100/m', by: 'tenant_id' }`.
   * @defaultValue none
   */
  readonly limits?: LimitOptions;
  /**
   * Allows only one waiting or running task per value of the `by` argument, across all workers (write/unique.md):
   * `{ by: 'order_id', until: 'done', onDuplicate: 'skip' }`.
   * @defaultValue none
   */
  readonly unique?: UniqueOptions;
  /**
   * Releases the lock that Python callers acquire with celery-once or celery-singleton (start/adopt.md):
   * `{ library: 'celery-once' }`.
   * @defaultValue setting celeriac_python_tasks
   */
  readonly pythonLock?: PythonLock;
  /** Discard the task if it has not started within this many seconds or by this date. @defaultValue none */
  readonly expires?: number | Date;
  /**
   * Message priority from 0 to 255. On Redis, only 0 to 9 have an effect, and 0 is the highest priority.
   * @defaultValue setting task_default_priority
   */
  readonly priority?: number;
  /** The queue that the task is sent to. @defaultValue setting task_default_queue, unless a route matches */
  readonly queue?: string;
  /** The exchange that the task is sent to, used together with `routingKey`. @defaultValue the queue's exchange */
  readonly exchange?: string;
  /** The routing key of the task's messages. @defaultValue the queue's routing key */
  readonly routingKey?: string;
  /** The serializer for the task's messages, such as `'json'`. @defaultValue setting task_serializer */
  readonly serializer?: string;
  /** The compression for the task's messages, such as `'gzip'`. @defaultValue setting task_compression */
  readonly compression?: string;
  /** The serializer for the task's results. @defaultValue setting result_serializer */
  readonly resultSerializer?: string;
  /** Maximum number of characters of the result shown in logs and monitors. @defaultValue 1024 */
  readonly resultreprMaxsize?: number;
  /** Record the tasks that this task sends as the children of its result. @defaultValue true */
  readonly trail?: boolean;
  /** Send monitoring events for this task, if the worker has task events enabled. @defaultValue true */
  readonly sendEvents?: boolean;
  /** Expected errors. They are stored as failures but are not logged as errors. @defaultValue [] */
  readonly throws?: readonly ErrorKind[];
  /**
   * Treat every run as a job, even if it was sent as a plain task. A job appears in job lists, can be paused before it
   * starts, and is acknowledged late unless `acksLate` is false. Jobs created by a job manager do not need this option.
   * @defaultValue false
   */
  readonly job?: boolean;
  /**
   * Allow the job to pause at each call of `task.progress` or `updateProgress`. Use it for loops that do not call
   * `task.pausePoint()`, and report only completed work.
   * @defaultValue false
   */
  readonly pauseOnProgress?: boolean;
  /**
   * Cache results under a key built from the arguments: `{ key: 'name:{argument}', ttl: seconds }`. A later run with
   * the same key returns the cached result.
   * @defaultValue none
   */
  readonly cache?: CacheOptions;
  /**
   * After several consecutive failures, fail all runs immediately for a while. Pass `{ failures, resetAfter, errors }`,
   * or `true` for the defaults.
   * @defaultValue none
   */
  readonly circuitBreaker?: true | CircuitBreakerOptions;
  /** How long results are kept, in seconds. 0 or null keeps them forever. @defaultValue setting result_expires */
  readonly resultExpires?: number | null;
}

/** Options that have a fixed default instead of falling back to a setting. */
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

/**
 * Validated, frozen options with Celery's defaults filled in. Options that fall back to an app setting stay undefined.
 */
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

/** A validator for an option's value, with a description of the expected value for error messages. */
interface Validator {
  readonly expected: string;
  readonly fits: (value: unknown) => boolean;
  /** Returns a hint to append to the error message. */
  readonly hintFor?: (value: unknown) => string;
  /** The validators of the fields, if the value is an object. */
  readonly fields?: Readonly<Record<string, Validator>>;
  /** The field that the object must have. */
  readonly required?: string;
  /** Validates an item, if the value is a list. */
  readonly fitsItem?: (item: unknown) => boolean;
}

const isSeconds = (value: unknown): value is number =>
  typeof value === 'number' && Number.isFinite(value) && value >= 0;
const listOf = (expected: string, fitsItem: (item: unknown) => boolean): Validator => ({
  expected,
  fits: Array.isArray,
  fitsItem,
});

const flag: Validator = { expected: 'true or false', fits: (value) => typeof value === 'boolean' };
const name: Validator = { expected: 'a name', fits: (value) => typeof value === 'string' && value !== '' };
const seconds: Validator = { expected: 'a number of seconds', fits: isSeconds };
const limit: Validator = { expected: 'a number of seconds above 0', fits: (value) => isSeconds(value) && value > 0 };
const hook: Validator = { expected: 'a function', fits: (value) => typeof value === 'function' };
const count: Validator = {
  expected: 'a whole number from 1',
  fits: (value) => Number.isInteger(value) && limit.fits(value),
};
const text: Validator = { expected: 'a string', fits: (value) => typeof value === 'string' };
const errors = listOf('a list of error classes or exception names', (item) => hook.fits(item) || name.fits(item));

const resourceLimitFields: Record<keyof ResourceLimits, Validator> = {
  memory: {
    expected: "a number of MiB or a string such as '512MB', from 1 MiB to 1 TiB",
    fits: (value) => parseMemory(value) !== null,
    hintFor: bytesHint,
  },
};

const pythonLockFields: Record<keyof PythonLock, Validator> = {
  library: {
    expected: "'celery-once' or 'celery-singleton'",
    fits: (value) => value === 'celery-once' || value === 'celery-singleton',
  },
  params: listOf('a list of parameter names', text.fits),
  keys: listOf('a list of parameter names', text.fits),
  unlockBeforeRun: flag,
  keyPrefix: text,
};

const cacheFields: Record<keyof CacheOptions, Validator> = {
  key: { expected: "a string such as 'name:{argument}'", fits: name.fits },
  ttl: { expected: 'a whole number of seconds from 1', fits: count.fits },
};

const breakerFields: Record<keyof CircuitBreakerOptions, Validator> = {
  failures: count,
  resetAfter: { expected: limit.expected, fits: (value) => typeof value === 'number' && value > 0 },
  errors: { expected: errors.expected, fits: Array.isArray },
};

/** Names that users expect for an option, and that are too different from it to be found by their spelling. */
const SYNONYMS = new Map<string, keyof TaskOptions>([
  ['memory', 'resourceLimits'],
  ['memoryLimit', 'resourceLimits'],
  ['maxMemory', 'resourceLimits'],
  ['onError', 'onFailure'],
  ['retry', 'maxRetries'],
  ['retryOn', 'autoretryFor'],
  ['schema', 'args'],
]);

/** The validator of each option. The `Record` type makes the compiler require one for every key of TaskOptions. */
const validators: Readonly<Record<keyof TaskOptions, Validator>> = {
  bind: flag,
  args: { expected: 'a zod object (3.24 or later) or any other Standard Schema', fits: isStandardSchema },
  params: listOf('a list of parameter names', name.fits),
  middleware: {
    expected: 'a function (task, next) or a list of them',
    fits: (value) => hook.fits(value) || Array.isArray(value),
    fitsItem: hook.fits,
  },
  typing: flag,
  maxRetries: {
    expected: 'a whole number from 0, or null for no limit',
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
  // Whether `softTimeLimit` exceeds `timeLimit` is not checked here. As in Celery, that is checked when a message is
  // sent.
  timeLimit: limit,
  softTimeLimit: limit,
  resourceLimits: {
    expected: "an object such as { memory: '512MB' }",
    fits: isObjectNotArray,
    fields: resourceLimitFields,
  },
  rateLimit: {
    expected: RATE_DESCRIPTION,
    fits: (value) => value === null || value === '' || readRate(value) !== undefined,
    hintFor: rateHint,
  },
  limits: { expected: "an object such as { concurrency: 5, by: 'tenant_id' }", fits: isObjectNotArray },
  unique: { expected: "an object such as { by: 'order_id' }", fits: isObjectNotArray },
  pythonLock: {
    expected: "{ library: 'celery-once' or 'celery-singleton', params, keys, unlockBeforeRun, keyPrefix }",
    fits: isObjectNotArray,
    fields: pythonLockFields,
    required: 'library',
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
  resultreprMaxsize: count,
  trail: flag,
  sendEvents: flag,
  throws: errors,
  job: flag,
  pauseOnProgress: flag,
  cache: {
    expected: "{ key: 'name:{argument}', ttl: seconds }",
    fits: isObjectNotArray,
    fields: cacheFields,
    required: 'key',
  },
  circuitBreaker: {
    expected: 'true, or { failures, resetAfter, errors }',
    fits: (value) => value === true || isObjectNotArray(value),
    fields: breakerFields,
  },
  resultExpires: {
    expected: 'a number of seconds, or null to keep results forever',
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
 * Validates a task's options and fills in Celery's defaults. An undefined option counts as omitted.
 *
 * @throws ConfigError naming the task and the option.
 */
export function resolveTaskOptions(taskName: string, options: unknown): ResolvedTaskOptions {
  if (!isObjectNotArray(options)) {
    throw new ConfigError(`task "${taskName}": its options must be an object, not ${describe(options)}`);
  }
  const given: Record<string, unknown> = {};
  for (const [option, value] of Object.entries(options)) {
    if (!Object.hasOwn(validators, option)) {
      const nearest = SYNONYMS.get(option) ?? nearestOption(option, Object.keys(validators));
      const hint = bullmqHint(option, 'task') || (nearest === null ? '' : ` (did you mean "${nearest}"?)`);
      throw new ConfigError(`task "${taskName}": unknown option "${option}"${hint}`);
    }
    if (value === undefined) continue;
    checkValue(taskName, option, value, validators[option as keyof TaskOptions]);
    given[option] = value;
  }
  if (given['limits'] !== undefined) {
    checkLimits(`task "${taskName}": limits`, given['limits']);
    if (given['limits'].rate !== undefined && given['rateLimit'] !== undefined && given['rateLimit'] !== null)
      throw new ConfigError(
        `task "${taskName}": rateLimit applies per worker and limits.rate to all workers; set only one of them`,
      );
  }
  if (given['unique'] !== undefined)
    checkUnique(`task "${taskName}": unique`, given['unique'], given['ignoreResult'] === true);
  return Object.freeze({ ...defaults, ...given });
}

/** Throws a ConfigError that names the wrong value, field or item. `path` is an option's name, or `option.field`. */
function checkValue(taskName: string, path: string, value: unknown, validator: Validator): void {
  const { expected, fits, hintFor, fields, required, fitsItem } = validator;
  const invalid = (found: string): ConfigError =>
    new ConfigError(`task "${taskName}": the option ${path} must be ${expected}, not ${found}`);
  if (!fits(value)) throw invalid(`${describe(value)}${hintFor?.(value) ?? ''}`);
  if (fitsItem !== undefined && Array.isArray(value)) {
    const wrong = value.filter((item) => !fitsItem(item));
    if (wrong.length > 0) throw invalid(`a list that contains ${describe(wrong[0])}`);
  }
  if (fields === undefined || !isObjectNotArray(value)) return;
  checkOptionNames(`task "${taskName}": ${path}`, value, Object.keys(fields));
  for (const [field, fieldValidator] of Object.entries(fields)) {
    if (value[field] !== undefined || field === required)
      checkValue(taskName, `${path}.${field}`, value[field], fieldValidator);
  }
}

function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 80 ? `${value.slice(0, 80)}...` : value);
  if (typeof value === 'number' || typeof value === 'boolean' || value === null || value === undefined)
    return String(value);
  if (Array.isArray(value)) return 'a list';
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? 'an invalid Date' : 'a Date';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}
