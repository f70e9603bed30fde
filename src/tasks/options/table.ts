/** The table of task options: the rows of the core, to which an app adds those of its features. */
import { ConfigError } from '../../errors.ts';
import { nearestOption } from '../../util/values/nearest.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { isStandardSchema } from '../arguments/standard-schema.ts';
import type { CircuitBreakerOptions } from '../context/breaker.ts';
import type { CacheOptions } from '../context/caching.ts';
import { RATE_DESCRIPTION, rateHint, readRate } from '../context/rate.ts';
import { bullmqHint } from './bullmq-names.ts';
import type { TaskOptions } from './options.ts';
import { bytesHint, parseMemory, type ResourceLimits } from './resource-limits.ts';
import { checkValue, count, describe, flag, hook, isSeconds, limit, listOf, name, seconds } from './row.ts';
import type { OptionRow, OptionRows, Validator } from './row.ts';
import { plainTime, type WithPlainTimes } from '../../util/values/temporal.ts';

/** False for an arrow function, which may be meant as a predicate but would never be called. */
const isClass = (item: unknown): boolean =>
  typeof item === 'function' && ('prototype' in item || Object.hasOwn(item, Symbol.hasInstance));
const errors = listOf('a list of error classes or exception names', (item) => isClass(item) || name.fits(item));

const CORE_OPTIONS = {
  bind: { ...flag, default: false, isFixed: true },
  args: {
    expected: 'a zod object (3.24 or later) or any other Standard Schema',
    fits: isStandardSchema,
    synonyms: ['schema'],
    isFixed: true,
  },
  params: { ...listOf('a list of parameter names', name.fits), isFixed: true },
  wholeInput: { ...flag, isFixed: true },
  middleware: {
    expected: 'a function (task, next) or a list of them',
    fits: (value) => hook.fits(value) || Array.isArray(value),
    fitsItem: hook.fits,
  },
  typing: { ...flag, default: true },
  maxRetries: {
    expected: 'a whole number from 0, or null for no limit',
    fits: (value) => value === null || (Number.isInteger(value) && isSeconds(value)),
    default: 3,
    synonyms: ['retry'],
  },
  defaultRetryDelay: { ...seconds, default: 3 * 60 },
  autoretryFor: { ...errors, default: [], synonyms: ['retryOn'] },
  dontAutoretryFor: { ...errors, default: [] },
  retryBackoff: {
    expected: 'true, false or a number of seconds',
    fits: (value) => flag.fits(value) || seconds.fits(value),
    default: false,
  },
  retryBackoffMax: { ...seconds, default: 600 },
  retryJitter: { ...flag, default: true },
  acksLate: flag,
  acksOnFailureOrTimeout: flag,
  rejectOnWorkerLost: flag,
  retryOnWorkerLost: flag,
  deadLetterQueue: { expected: 'a name or null', fits: (value) => value === null || name.fits(value) },
  storeErrorsEvenIfIgnored: flag,
  trackStarted: flag,
  resourceLimits: {
    expected: "an object such as { memory: '512MB' }",
    fits: isObjectNotArray,
    fields: {
      memory: {
        expected: "a number of MiB or a string such as '512MB', from 1 MiB to 1 TiB",
        fits: (value) => parseMemory(value) !== null,
        hintFor: bytesHint,
      },
    } satisfies Record<keyof ResourceLimits, Validator>,
    synonyms: ['memory', 'memoryLimit', 'maxMemory'],
  },
  rateLimit: {
    expected: RATE_DESCRIPTION,
    fits: (value) => value === null || value === '' || readRate(value) !== undefined,
    hintFor: rateHint,
  },
  resultSerializer: name,
  resultreprMaxsize: count,
  trail: flag,
  sendEvents: flag,
  throws: { ...errors, default: [] },
  cache: {
    expected: "{ key: 'name:{argument}', ttl: seconds }",
    fits: isObjectNotArray,
    fields: {
      key: { expected: "a string such as 'name:{argument}'", fits: name.fits },
      ttl: { expected: 'a whole number of seconds from 1', fits: count.fits },
    } satisfies Record<keyof CacheOptions, Validator>,
    required: 'key',
    skipsBuiltins: true,
  },
  circuitBreaker: {
    expected: 'true, or { failures, resetAfter, errors }',
    fits: (value) => value === true || isObjectNotArray(value),
    fields: {
      failures: count,
      resetAfter: { expected: limit.expected, fits: (value) => typeof value === 'number' && value > 0 },
      errors: { expected: errors.expected, fits: Array.isArray },
    } satisfies Record<keyof CircuitBreakerOptions, Validator>,
    skipsBuiltins: true,
  },
  resultExpires: {
    expected: 'a number of seconds, or null to keep results forever',
    fits: (value) => value === null || isSeconds(value),
  },
  beforeStart: hook,
  onSuccess: hook,
  onFailure: { ...hook, synonyms: ['onError'] },
  onRetry: hook,
  afterReturn: hook,
  onReplace: hook,
  queue: { ...name, isSent: true },
  exchange: { ...name, isSent: true },
  routingKey: { ...name, isSent: true },
  priority: {
    expected: 'a whole number from 0 to 255',
    fits: (value) => Number.isInteger(value) && isSeconds(value) && value <= 255,
    isSent: true,
  },
  serializer: { ...name, isSent: true },
  compression: { ...name, isSent: true },
  timeLimit: { ...limit, isSent: true },
  // As in Celery, it is compared with `timeLimit` only when a message is sent.
  softTimeLimit: { ...limit, isSent: true },
  ignoreResult: { ...flag, isSent: true },
  expires: {
    expected: 'a number of seconds or a Date',
    fits: (value) => isSeconds(value) || (value instanceof Date && !Number.isNaN(value.getTime())),
    isSent: true,
  },
} satisfies OptionRows;

type Core = typeof CORE_OPTIONS;
/** The names of the core's options whose rows have this field. */
type NamesWith<Field> = { [Name in keyof Core]: Field extends keyof Core[Name] ? Name : never }[keyof Core];
/** The options that have a default, and that programs can therefore read without a check for undefined. */
type WithDefaults = Required<Pick<TaskOptions, NamesWith<'default'>>>;

/**
 * Validated, frozen options with Celery's defaults filled in. Options that fall back to an app setting stay undefined.
 */
export type ResolvedTaskOptions = WithDefaults & WithPlainTimes<Omit<TaskOptions, keyof WithDefaults>>;

/** Task options that are also send options. */
export const TASK_SEND_OPTIONS = Object.entries(CORE_OPTIONS).flatMap(([option, row]) =>
  'isSent' in row ? [option as NamesWith<'isSent'>] : [],
);

/** The rows of all options that an app's tasks accept, by name. */
export type OptionTable = ReadonlyMap<string, OptionRow>;

export function optionTable(features: readonly { readonly options?: OptionRows }[] = []): OptionTable {
  return new Map(
    [{ options: CORE_OPTIONS }, ...features].flatMap(({ options = {} }) => Object.entries<OptionRow>(options)),
  );
}

/**
 * Validates a task's options and fills in Celery's defaults. An undefined option counts as omitted.
 *
 * @throws ConfigError naming the task and the option.
 */
export function resolveTaskOptions(taskName: string, options: unknown, table: OptionTable): ResolvedTaskOptions {
  const where = `task "${taskName}"`;
  if (!isObjectNotArray(options))
    throw new ConfigError(`${where}: its options must be an object, not ${describe(options)}`);
  const resolved: Record<string, unknown> = {};
  for (const [option, row] of table) if ('default' in row) resolved[option] = row.default;
  for (const [option, given] of Object.entries(options)) {
    const value = option === 'expires' ? plainTime(given, 'either', `${where}: option expires`) : given;
    const row = table.get(option);
    if (row === undefined) throw new ConfigError(`${where}: unknown option "${option}"${nameHint(option, table)}`);
    if (value === undefined) continue;
    checkValue(taskName, option, value, row);
    resolved[option] = value;
  }
  for (const [option, row] of table) if (option in resolved) row.check?.(where, resolved);
  return Object.freeze(resolved) as ResolvedTaskOptions;
}

function nameHint(option: string, table: OptionTable): string {
  const known = [...table.keys()];
  const nearest = known.find((each) => table.get(each)?.synonyms?.includes(option)) ?? nearestOption(option, known);
  return bullmqHint(option, 'task') || (nearest === null ? '' : ` (did you mean "${nearest}"?)`);
}
