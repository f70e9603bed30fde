/**
 * The value types ("kinds") of settings. Each kind validates a value, parses it from an environment variable, and
 * describes itself for error messages. Kinds are plain functions because every program that sends a task runs them, and
 * a schema library would cost more than everything else together.
 */

import { usableCpus } from '../util/system/cpus.ts';
import { nearestName } from '../util/values/nearest.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { tryOr } from '../util/values/try-or.ts';
import { unquote, parseNumber, parseQuantity } from './env-values.ts';
import { tryLenientJson } from './lenient-json.ts';

export interface Kind<T> {
  /** Validates and normalizes a value. Returns undefined if it is not valid. */
  check(value: unknown): T | undefined;
  /** Description of the valid values, used in error messages after "must be". */
  readonly expected: string;
  /** Returns the valid value that is closest to a mistyped string, or null if none is close enough. */
  readonly nearest?: (text: string) => string | null;
  /** Parses a string. An unparsable string is returned unchanged and then fails validation. */
  fromText(text: string): unknown;
}

/** Like `check`, but also parses strings such as `"8"`, `"true"` or `"10m"` (which is converted to `unit`). */
export function readLenient<T>(kind: Kind<T>, value: unknown, unit?: string): T | undefined {
  const found = kind.check(value);
  if (found !== undefined || typeof value !== 'string') return found;
  return kind.check(kind.fromText(value)) ?? kind.check(parseQuantity(value, unit));
}

export type ValueOf<K> = K extends Kind<infer T> ? T : never;

/** A dict of options whose keys are validated by the component that uses them. */
export type Options = Readonly<Record<string, unknown>>;

const YES = new Set(['1', 'true', 'yes', 'on', 'y', 't', 'enabled']);
const NO = new Set(['0', 'false', 'no', 'off', 'n', 'f', 'disabled']);

/** A boolean. Strings are parsed as by Celery's strtobool in celery/utils/serialization.py. */
export const flag: Kind<boolean> = {
  // Accept 1 and 0, because they equal True and False in Python.
  check: (value) => (typeof value === 'boolean' ? value : value === 1 || value === 0 ? value === 1 : undefined),
  expected: 'true or false',
  fromText: (text) => {
    const word = text.trim().toLowerCase();
    return YES.has(word) ? true : NO.has(word) ? false : text;
  },
};

export const text: Kind<string> = {
  check: (value) => (typeof value === 'string' ? value : undefined),
  expected: 'a string',
  fromText: (given) => given,
};

/** A trimmed string, for the names of queues, exchanges and similar. */
export const name: Kind<string> = {
  check: (value) => (typeof value === 'string' ? value.trim() : undefined),
  expected: 'a string',
  fromText: (given) => given.trim(),
};

/** A name or a number, stored as a string. Used for users, groups and umasks. */
export const nameOrId: Kind<string> = {
  check: (value) => text.check(typeof value === 'number' ? String(value) : value),
  expected: 'a name or a number',
  fromText: (given) => given,
};

export function choice<const T extends string>(...values: readonly T[]): Kind<T> {
  return {
    check: (value) => values.find((known) => known === value),
    expected: `one of ${values.map((value) => JSON.stringify(value)).join(', ')}`,
    nearest: (given) => nearestName(given.trim(), values),
    fromText: (given) => values.find((known) => known === given.trim().toLowerCase()) ?? given.trim(),
  };
}

function isInteger(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

function isStringArray(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}

/** An integer between `min` and `max`, inclusive. */
export function count(min = 0, max = Infinity): Kind<number> {
  return {
    check: (value) => (isInteger(value) && value >= min && value <= max ? value : undefined),
    expected: `a whole number from ${min}${max === Infinity ? '' : ` to ${max}`}`,
    fromText: parseNumber,
  };
}

/** A TCP port. 0 selects any free port. */
export const port = count(0, 65_535);

/** Any integer, including negative ones. */
export const integer: Kind<number> = { ...count(-Infinity), expected: 'a whole number' };

/** A finite, non-negative number. Fractions are allowed. */
export const amount: Kind<number> = {
  check: (given) => {
    // A file may have Python's sys.maxsize for "never", which is read as a bigint.
    const value = typeof given === 'bigint' && given > Number.MAX_SAFE_INTEGER ? Number(given) : given;
    return typeof value === 'number' && value >= 0 && value < Infinity ? value : undefined;
  },
  expected: 'a number from 0',
  fromText: parseNumber,
};

const AUTO = /^\s*auto\s*$/i;
const CORES = /^\s*cores\s*$/i;

/**
 * The number of tasks that a worker runs at once. Null, 0 and "auto" select the pool's default. Counterpart: Celery's
 * is_auto_concurrency, 5.7. "cores" is Celery's default for any pool: the number of CPUs that this process may use.
 */
export const concurrency: Kind<number | null> = {
  check: (value) => {
    if (value === null || value === 0 || (typeof value === 'string' && AUTO.test(value))) return null;
    if (typeof value === 'string' && CORES.test(value)) return usableCpus();
    return isInteger(value) && value >= 1 ? value : undefined;
  },
  expected: 'a whole number from 1, or null, "auto" or "cores"',
  fromText: (given) => (AUTO.test(given) || /^(none|null)?$/i.test(given.trim()) ? null : parseNumber(given)),
};

/** A non-negative number or Infinity, which Celery uses for "no limit". */
export const amountOrInfinity: Kind<number> = {
  check: (value) => (value === Infinity ? value : amount.check(value)),
  expected: 'a number from 0 (Infinity: for ever)',
  fromText: (given) => (/^\+?inf(inity)?$/i.test(given) ? Infinity : parseNumber(given)),
};

/** Parses `a, b` or a list literal into an array. A malformed list literal is returned unchanged. */
function itemsOf(given: string, separator = /[,\n]/u): unknown {
  const value = isJsonLike(given) ? parsed(given) : given;
  if (typeof value !== 'string' || isJsonLike(value)) return value;
  return value
    .split(separator)
    .map(unquote)
    .filter((item) => item !== '');
}

/**
 * Like `itemsOf`, but also splits on semicolons and whitespace. If the string contains a path, it is not split on
 * spaces.
 */
function wordsOf(given: string): unknown {
  return itemsOf(given, /[/\\]/u.test(given) ? /[,;\n]/u : /[\s,;]+/u);
}

/** A list of strings. Also accepts a comma-separated string or JSON. */
export const strings: Kind<readonly string[]> = {
  check: (value) => {
    const items = typeof value === 'string' ? wordsOf(value) : value;
    return isStringArray(items) ? (trimmed(items) as readonly string[]) : undefined;
  },
  expected: 'a list of strings',
  fromText: wordsOf,
};

/** A non-empty list of integers. */
export const integers: Kind<readonly number[]> = {
  check: (value) => {
    const items = Array.isArray(value) ? value.map((item) => readLenient(integer, item)) : [];
    return items.length > 0 && items.every((item) => item !== undefined) ? items : undefined;
  },
  expected: 'a list of whole numbers',
  fromText: (given) => itemsOf(given),
};

/** One connection URL, several joined by `;`, or a list of them. */
export const urls: Kind<string | readonly string[]> = {
  check: (value) => {
    const found = typeof value === 'string' && isJsonLike(value) ? tryLenientJson(value) : value;
    return typeof found === 'string' || (isStringArray(found) && found.length > 0) ? found : undefined;
  },
  expected: 'a URL or a list of URLs',
  fromText: (given) => given.trim(),
};

/** Returns true if the string starts like a JSON array or object, or like a Python tuple such as `('json',)`. */
export function isJsonLike(given: string): boolean {
  return /^\s*[[{(]/u.test(given);
}

function parsed(given: string): unknown {
  const value = tryLenientJson(given);
  return value instanceof Error ? given : value;
}

/** A plain object. It is not copied or converted, so its values may be functions or class instances. */
export const dict: Kind<Options> = {
  check: (value) => (isPlainObject(value) ? value : undefined),
  expected: 'a dict (in an environment variable: JSON)',
  fromText: parsed,
};

/** A dict whose values are all of one type. */
export function dictOf<T>(kind: Kind<T>): Kind<Readonly<Record<string, T>>> {
  return {
    check: (value) =>
      isPlainObject(value) && Object.values(value).every((item) => kind.check(item) === item)
        ? (value as Record<string, T>)
        : undefined,
    expected: `a dict whose values are ${kind.expected} (in an environment variable: JSON)`,
    fromText: parsed,
  };
}

/** A boolean or a dict of ssl_* options, for `broker_use_ssl` and similar settings. */
export const ssl: Kind<boolean | Options> = {
  check: (value) => flag.check(value) ?? dict.check(value),
  expected: 'true, false or a dict of ssl_* options',
  fromText: (given) => (given.trim().startsWith('{') ? parsed(given) : flag.fromText(given)),
};

/** Credentials for authenticating to Redis. If `username` is omitted, the username in the URL is used. */
export interface RedisCredentials {
  /** The name of the Redis ACL user. */
  readonly username?: string | null | undefined;
  /** The password, or an access token that Redis accepts as one. */
  readonly password: string;
  /** When the password expires, as a Date or in Unix milliseconds. Connections authenticate again before that time. */
  readonly expiresAt?: Date | number | null | undefined;
}

/** A function that returns the current Redis credentials, or only the password. */
export type CredentialProvider = () => RedisCredentials | string | Promise<RedisCredentials | string>;

/** A source of rotating credentials: a function, or the path of a file. */
export const credentials: Kind<CredentialProvider | string> = {
  check: (value) => (typeof value === 'function' ? (value as CredentialProvider) : name.check(value)),
  expected: 'a function, or the path of a file',
  fromText: (given) => given.trim(),
};

/** Any value. The component that reads the setting validates it. */
export const anything: Kind<unknown> = {
  check: (value) => (typeof value === 'string' && isJsonLike(value) ? undefined : value),
  expected: 'any value (in an environment variable: JSON)',
  fromText: parsed,
};

/** The value type of `task_routes`: any value, with whitespace trimmed from the strings and keys inside it. */
export const routes: Kind<unknown> = {
  check: (value) => trimmed(anything.check(value)),
  expected: anything.expected,
  fromText: parsed,
};

/** The value type of `task_queues`: like `routes` above, but also accepts a comma-separated string of names. */
export const queues: Kind<unknown> = {
  check: (value) => {
    const items = typeof value === 'string' ? itemsOf(value) : value;
    return typeof items === 'string' ? undefined : trimmed(items);
  },
  expected: 'any value (in an environment variable: names with commas, or JSON)',
  fromText: (given) => itemsOf(given),
};

/**
 * Recursively trims all strings and object keys. Class instances, and values that need no trimming, are returned as the
 * same object.
 */
function trimmed(value: unknown): unknown {
  if (typeof value === 'string') return value.trim();
  if (Array.isArray(value)) {
    const items: unknown[] = value.map(trimmed);
    return items.some((item, at) => item !== value[at]) ? items : value;
  }
  if (!isPlainObject(value)) return value;
  const entries = Object.entries(value);
  const clean = entries.map(([key, item]): [string, unknown] => [key.trim(), trimmed(item)]);
  const isClean = clean.every(([key, item], at) => key === entries[at]?.[0] && item === entries[at][1]);
  return isClean ? value : Object.fromEntries(clean);
}

const isTimeZone = (name: string): boolean => tryOr(() => new Temporal.ZonedDateTime(0n, name), null) !== null;

/** An IANA time zone. */
export const zone: Kind<string> = {
  check: (value) => (typeof value === 'string' && isTimeZone(value) ? value : undefined),
  expected: 'an IANA time zone, as "Europe/Rome"',
  nearest: (given) => {
    const zones = Intl.supportedValuesOf('timeZone');
    const city = `/${given.trim().replaceAll(' ', '_').toLowerCase()}`;
    return zones.find((zone) => zone.toLowerCase().endsWith(city)) ?? nearestName(given.trim(), zones);
  },
  fromText: (given) => given.trim(),
};

/**
 * Lowercases the names of Python's built-in serializers. Other names keep their case, because they may belong to custom
 * serializers.
 */
function serializerName(given: string): string {
  return given.trim().replace(/^(?:json|yaml|msgpack|pickle)$/iu, (name) => name.toLowerCase());
}

/** A list of serializers or content types. */
export const serializers: Kind<readonly string[]> = {
  check: (value) => strings.check(value)?.map(serializerName),
  expected: strings.expected,
  fromText: wordsOf,
};

/**
 * A serializer name. Unknown names are rejected only when a message is sent, because a worker may share its settings
 * with programs that use a different serializer.
 */
export const serializer: Kind<string> = {
  check: (value) => (typeof value === 'string' ? serializerName(value) : undefined),
  expected: 'a serializer: "json", "yaml", "msgpack", pickle, or one other than these that the app registers',
  fromText: (given) => given.trim(),
};

/**
 * Extends a value type to allow null (Python's None). In an environment variable, null is written as an empty string,
 * `none` or `null`.
 */
export function nullable<T>(kind: Kind<T>): Kind<T | null> {
  return {
    check: (value) => (value === null ? null : kind.check(value)),
    expected: `${kind.expected}, or null`,
    ...(kind.nearest === undefined ? {} : { nearest: kind.nearest }),
    fromText: (given) => (/^(none|null)?$/i.test(given.trim()) ? null : kind.fromText(given)),
  };
}
