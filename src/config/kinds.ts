/**
 * The kinds of values settings have: how they are checked, read from an environment variable, and described. Plain
 * functions, since every program that sends a task runs through them: a library of schemas costs more than all the rest.
 */

import type { z } from 'zod';
import { nearestName } from '../util/values/nearest.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { zod } from '../util/packages.cjs';
import { bareText, numberIn, quantityIn } from './env-values.ts';
import { readWrittenData } from './lenient-json.ts';

export interface Kind<T> {
  /** The check as a schema, made when it is asked for. */
  readonly schema: z.ZodType<T>;
  /** What a wrong value is told to be instead. */
  readonly expected: string;
  /** What a text was meant to be, where that is near enough. */
  readonly nearest?: (text: string) => string | null;
  /** The value a text means; text that means none comes back as it is, and fails the check. */
  fromText(text: string): unknown;
}

type Check<T> = (value: unknown) => T | undefined;

const checks = new WeakMap<object, Check<unknown>>();

/** The value as the program gets it; undefined when it is not of this kind. */
export function readAs<T>(kind: Kind<T>, value: unknown): T | undefined {
  return (checks.get(kind) as Check<T>)(value);
}

/** As `readAs`, also of a text that means such a value, as `"8"`, `"true"` or, in `unit`, `"10m"`. */
export function readWritten<T>(kind: Kind<T>, value: unknown, unit?: string): T | undefined {
  const found = readAs(kind, value);
  if (found !== undefined || typeof value !== 'string') return found;
  return readAs(kind, kind.fromText(value)) ?? readAs(kind, quantityIn(value, unit));
}

function kindOf<T>({ check, ...told }: Omit<Kind<T>, 'schema'> & { readonly check: Check<T> }): Kind<T> {
  const kind: Kind<T> = {
    ...told,
    get schema() {
      const { unknown } = zod();
      const schema = unknown().transform((value, context) => {
        const found = check(value);
        if (found === undefined) context.addIssue({ code: 'custom', message: `must be ${told.expected}` });
        return found;
      });
      return schema as unknown as z.ZodType<T>;
    },
  };
  checks.set(kind, check);
  return kind;
}

export type ValueOf<K> = K extends Kind<infer T> ? T : never;

/** A dict of options whose keys another component knows. */
export type Options = Readonly<Record<string, unknown>>;

const YES = new Set(['1', 'true', 'yes', 'on', 'y', 't', 'enabled']);
const NO = new Set(['0', 'false', 'no', 'off', 'n', 'f', 'disabled']);

/** Celery: celery/utils/serialization.py strtobool. */
export const flag = kindOf<boolean>({
  // 1 and 0 are true and false in Python.
  check: (value) => (typeof value === 'boolean' ? value : value === 1 || value === 0 ? value === 1 : undefined),
  expected: 'true or false',
  fromText: (text) => {
    const word = text.trim().toLowerCase();
    return YES.has(word) ? true : NO.has(word) ? false : text;
  },
});

export const text = kindOf<string>({
  check: (value) => (typeof value === 'string' ? value : undefined),
  expected: 'a string',
  fromText: (given) => given,
});

/** A text without blanks around it: names of queues, exchanges and the like. */
export const name = kindOf<string>({
  check: (value) => (typeof value === 'string' ? value.trim() : undefined),
  expected: 'a string',
  fromText: (given) => given.trim(),
});

/** A name or a number, kept as text: users, groups, masks. */
export const idText = kindOf<string>({
  check: (value) => readAs(text, typeof value === 'number' ? String(value) : value),
  expected: 'a name or a number',
  fromText: (given) => given,
});

export function choice<const T extends string>(...values: readonly T[]): Kind<T> {
  return kindOf({
    check: (value) => values.find((known) => known === value),
    expected: `one of ${values.map((value) => JSON.stringify(value)).join(', ')}`,
    nearest: (given) => nearestName(given.trim(), values),
    fromText: (given) => values.find((known) => known === given.trim().toLowerCase()) ?? given.trim(),
  });
}

function isWhole(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

function isListOfTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}

/** A whole number from `min`. */
export function count(min = 0, max = Infinity): Kind<number> {
  return kindOf({
    check: (value) => (isWhole(value) && value >= min && value <= max ? value : undefined),
    expected: `a whole number from ${min}${max === Infinity ? '' : ` to ${max}`}`,
    fromText: numberIn,
  });
}

/** Of TCP; 0: any free one. */
export const port = count(0, 65_535);

/** Any whole number, also a negative one. */
export const whole = kindOf<number>({
  check: (value) => (isWhole(value) ? value : undefined),
  expected: 'a whole number',
  fromText: numberIn,
});

/** Any number from 0, fractions too. */
export const amount = kindOf<number>({
  check: (value) => (typeof value === 'number' && value >= 0 && value < Infinity ? value : undefined),
  expected: 'a number from 0',
  fromText: numberIn,
});

const AUTO = /^\s*auto\s*$/i;

/** Slots of a worker; null: as many as its pool has by itself. Celery: is_auto_concurrency, 5.7. */
export const concurrency = kindOf<number | null>({
  check: (value) => {
    if (value === null || value === 0 || (typeof value === 'string' && AUTO.test(value))) return null;
    return isWhole(value) && value >= 1 ? value : undefined;
  },
  expected: 'a whole number from 1, or null, or "auto"',
  fromText: (given) => (AUTO.test(given) || /^(none|null)?$/i.test(given.trim()) ? null : numberIn(given)),
});

/** Infinity is allowed: how Celery writes "for ever". */
export const endless = kindOf<number>({
  check: (value) => (value === Infinity ? value : readAs(amount, value)),
  expected: 'a number from 0 (Infinity: for ever)',
  fromText: (given) => (/^\+?inf(inity)?$/i.test(given) ? Infinity : numberIn(given)),
});

/** What `a, b` or a written list says; what should be a list and is none comes back as it is. */
function itemsOf(given: string, between = /[,\n]/u): unknown {
  const value = isJsonLike(given) ? parsed(given) : given;
  if (typeof value !== 'string' || isJsonLike(value)) return value;
  return value
    .split(between)
    .map(bareText)
    .filter((item) => item !== '');
}

/** Also separated by blanks, which only paths may have. */
function wordsOf(given: string): unknown {
  return itemsOf(given, /[/\\]/u.test(given) ? /[,;\n]/u : /[\s,;]+/u);
}

/** A list of texts, also as one text with commas or as JSON. */
export const texts = kindOf<readonly string[]>({
  check: (value) => {
    const items = typeof value === 'string' ? wordsOf(value) : value;
    return isListOfTexts(items) ? (trimmed(items) as readonly string[]) : undefined;
  },
  expected: 'a list of strings',
  fromText: wordsOf,
});

/** A list of whole numbers. */
export const wholes = kindOf<readonly number[]>({
  check: (value) => {
    const items = Array.isArray(value) ? value.map((item) => readWritten(whole, item)) : [];
    return items.length > 0 && items.every((item) => item !== undefined) ? items : undefined;
  },
  expected: 'a list of whole numbers',
  fromText: (given) => itemsOf(given),
});

/** One connection URL, several joined by `;`, or a list of them. */
export const urls = kindOf<string | readonly string[]>({
  check: (value) => {
    const found = typeof value === 'string' && isJsonLike(value) ? parsed(value) : value;
    return typeof found === 'string' || (isListOfTexts(found) && found.length > 0) ? found : undefined;
  },
  expected: 'a URL or a list of URLs',
  fromText: (given) => given.trim(),
});

/** Also a list as Python prints it, `('json',)`. */
function isJsonLike(given: string): boolean {
  return /^\s*[[{(]/u.test(given);
}

function parsed(given: string): unknown {
  try {
    return JSON.parse(given) as unknown;
  } catch {
    return readWrittenData(given) ?? given;
  }
}

/** A plain object, kept as it is: values may be functions, or objects of classes. */
export const dict = kindOf<Options>({
  check: (value) => (isPlainObject(value) ? value : undefined),
  expected: 'a dict (in an environment variable: JSON)',
  fromText: parsed,
});

/** `broker_use_ssl` and its like: a dict of ssl_* options, or a switch. */
export const ssl = kindOf<boolean | Options>({
  check: (value) => readAs(flag, value) ?? readAs(dict, value),
  expected: 'true, false or a dict of ssl_* options',
  fromText: (given) => (given.trim().startsWith('{') ? parsed(given) : flag.fromText(given)),
});

/** What a connection logs in to Redis with. Without `username`, that of the URL counts. */
export interface RedisCredentials {
  readonly username?: string | null | undefined;
  readonly password: string;
  /** When the password expires, as a date or in Unix milliseconds. Connections log in again before then. */
  readonly expiresAt?: Date | number | null | undefined;
}

/** Gives the current credentials, or the password alone. */
export type CredentialProvider = () => RedisCredentials | string | Promise<RedisCredentials | string>;

/** Where credentials come from that change: a function, or the path of a file. */
export const credentials = kindOf<CredentialProvider | string>({
  check: (value) => (typeof value === 'function' ? (value as CredentialProvider) : readAs(name, value)),
  expected: 'a function, or the path of a file',
  fromText: (given) => given.trim(),
});

/** Whatever the component that reads it takes. */
export const anything = kindOf<unknown>({
  check: (value) => (typeof value === 'string' && isJsonLike(value) ? undefined : value),
  expected: 'any value (in an environment variable: JSON)',
  fromText: parsed,
});

/** `task_routes`: as `anything`, and without the blanks around names. */
export const routes = kindOf<unknown>({
  check: (value) => {
    const checked = readAs(anything, value);
    return checked === undefined ? undefined : trimmed(checked);
  },
  expected: anything.expected,
  fromText: parsed,
});

/** `task_queues`: the same, and names as one text with commas. */
export const queues = kindOf<unknown>({
  check: (value) => {
    const items = typeof value === 'string' ? itemsOf(value) : value;
    return typeof items === 'string' ? undefined : trimmed(items);
  },
  expected: 'any value (in an environment variable: names with commas, or JSON)',
  fromText: (given) => itemsOf(given),
});

/** Without the blanks around all texts and names in it; what has none, or is an object of a class, stays the same object. */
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

/** An IANA time zone. */
export const zone = kindOf<string>({
  check: (value) => (typeof value === 'string' && isTimeZone(value) ? value : undefined),
  expected: 'an IANA time zone, as "Europe/Rome"',
  nearest: (given) => {
    const zones = Intl.supportedValuesOf('timeZone');
    const city = `/${given.trim().replaceAll(' ', '_').toLowerCase()}`;
    return zones.find((zone) => zone.toLowerCase().endsWith(city)) ?? nearestName(given.trim(), zones);
  },
  fromText: (given) => given.trim(),
});

/** Python's names of serializers are in lower case; others may have registered theirs. */
function serializerName(given: string): string {
  return given.trim().replace(/^(?:json|yaml|msgpack|pickle)$/iu, (name) => name.toLowerCase());
}

/** A list of serializers or content types. */
export const serializers = kindOf<readonly string[]>({
  check: (value) => readAs(texts, value)?.map(serializerName),
  expected: texts.expected,
  fromText: wordsOf,
});

/** Whether it is one that we know is seen when something is sent: a worker may share the settings of programs that use another. */
export const serializer = kindOf<string>({
  check: (value) => (typeof value === 'string' ? serializerName(value) : undefined),
  expected: 'a serializer: "json", "yaml", "msgpack", pickle, or one other than these that the app registers',
  fromText: (given) => given.trim(),
});

/** null is Python's None; in an environment variable an empty text, `none` or `null`. */
export function nullable<T>(kind: Kind<T>): Kind<T | null> {
  return kindOf({
    check: (value) => (value === null ? null : readAs(kind, value)),
    expected: `${kind.expected}, or null`,
    ...(kind.nearest === undefined ? {} : { nearest: kind.nearest }),
    fromText: (given) => (/^(none|null)?$/i.test(given.trim()) ? null : kind.fromText(given)),
  });
}

function isTimeZone(name: string): boolean {
  try {
    new Intl.DateTimeFormat('en', { timeZone: name });
    return true;
  } catch {
    return false;
  }
}
