/**
 * Masks the credentials in what a process writes about its work: log lines, stored errors and reports to Sentry. Unlike a
 * mask for viewers, this one cannot be lifted, so it goes by the stricter `isCredentialName`.
 */
import { types } from 'node:util';
import { globalSingleton } from './global-singleton.ts';
import { ownData, withoutRequest } from './http-request.ts';
import { STARS, textWithoutCredentials } from './masked-text.ts';
import { isCredentialName, type SecretNames } from './secret-names.ts';
import { tryOr } from './try-or.ts';

type Entry = readonly [key: unknown, value: unknown];

const MAX_DEPTH = 100;
const CIRCULAR = '[circular]';
const UNPRINTABLE = '[unprintable]';

/** A logger belongs to no app, so the names of all apps in the process apply. */
const secretNames = globalSingleton('secretNames', (): string[] => []);

/** Adds an app's `celeriac_secret_names`. */
export function addSecretNames(names: SecretNames): void {
  secretNames.push(...names.filter((name) => !secretNames.includes(name)));
}

/** Returns a copy without credentials and the requests of HTTP clients, or the value itself if it has none. Never throws. */
export function withoutCredentials(value: string): string;
export function withoutCredentials(value: unknown): unknown;
export function withoutCredentials(value: unknown): unknown {
  return typeof value === 'string' ? maskedString(value) : maskedTree(value);
}

/** A mask inside a string of JSON can take that string's closing quote. Such JSON is masked as data instead. */
function maskedString(text: string): string {
  const masked = textWithoutCredentials(text, secretNames);
  if (masked === text || !/^\s*[[{]/u.test(text) || parsedJson(masked) !== undefined) return masked;
  const data = parsedJson(text);
  return data === undefined ? masked : JSON.stringify(maskedTree(data));
}

const parsedJson = (text: string): unknown => tryOr(() => JSON.parse(text) as unknown, undefined);

function maskedTree(root: unknown): unknown {
  const copies = new Map<object, unknown>();
  let cycles = 0;
  const visit = (value: unknown, depth: number): unknown => {
    if (typeof value === 'string') return withoutCredentials(value);
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
    if (depth > MAX_DEPTH) return '...';
    // A cycle gets a placeholder, because a reference from the copy to its original would expose the credentials.
    if (copies.get(value) === CIRCULAR) cycles += 1;
    if (copies.has(value)) return copies.get(value);
    copies.set(value, CIRCULAR);
    const before = cycles;
    try {
      const copy = maskedObject(value, (item) => visit(item, depth + 1));
      // A part of a cycle is shown once. The entities of an ORM would otherwise be printed along each of their paths.
      if (cycles === before) copies.set(value, copy);
      return copy;
    } catch {
      copies.set(value, UNPRINTABLE);
      return UNPRINTABLE;
    }
  };
  return visit(root, 0);
}

function maskedObject(value: object, inner: (item: unknown) => unknown): unknown {
  if (value instanceof Error || Error.isError(value)) return maskedError(value, inner);
  const { toJSON, pipe } = value as Record<string, unknown>;
  const json: unknown = typeof toJSON === 'function' ? toJSON.call(value) : value;
  if (json !== value) {
    const copy = inner(withoutRequest(value, json));
    return Object.is(copy, json) ? value : copy;
  }
  // A request or response of Node.js has its headers as one text, and leads to every socket of its agent.
  if (typeof pipe === 'function') return '[stream]';
  if (Array.isArray(value) || types.isMap(value)) {
    const entries = maskedEntries([...value.entries()], inner);
    if (entries === undefined) return value;
    return Array.isArray(value) ? entries.map(([, item]) => item) : new Map(entries);
  }
  const kept = ownData(value);
  const keys = Reflect.ownKeys(kept).filter((key) => isEnumerable(kept, key));
  const entries = maskedEntries(entriesOf(kept, keys), inner);
  return entries === undefined ? kept : Object.fromEntries(entries as [PropertyKey, unknown][]);
}

/** A copy keeps the class, whose name loggers print. Its getters may need private fields, so their values are copied. */
function maskedError(error: Error, inner: (item: unknown) => unknown): Error {
  const kept = ownData(error);
  const own = Object.getOwnPropertyNames(error).filter((key) => Object.hasOwn(kept, key) || !isEnumerable(error, key));
  const before = entriesOf(error, [...new Set(['name', 'message', 'stack', ...own])]);
  // Drizzle's errors have the values of their statement, without names.
  const after = maskedEntries(before, inner, own.includes('query') ? 'params' : undefined);
  if (after === undefined && kept === error) return error;
  const copy = Object.setPrototypeOf(new Error(), Object.getPrototypeOf(error) as object) as Error;
  for (const [key, value] of (after ?? before) as [string, unknown][]) {
    const enumerable = isEnumerable(error, key);
    Object.defineProperty(copy, key, { value, enumerable, writable: true, configurable: true });
  }
  return copy;
}

const isEnumerable = (holder: object, key: PropertyKey): boolean =>
  Object.prototype.propertyIsEnumerable.call(holder, key);

function entriesOf(holder: object, keys: readonly PropertyKey[]): Entry[] {
  return keys.map((key) => [key, tryOr(() => Reflect.get(holder, key) as unknown, UNPRINTABLE)]);
}

/** Returns undefined if no value has changed. */
function maskedEntries(
  entries: readonly Entry[],
  inner: (item: unknown) => unknown,
  secretKey?: string,
): Entry[] | undefined {
  const isName = (name: unknown): boolean =>
    typeof name === 'string' &&
    (name === secretKey || (/^[\w .[\]-]{1,100}$/u.test(name) && isCredentialName(name, secretNames)));
  const after = entries.map(([key, item], index): Entry => {
    // A label precedes its value in ['Cookie', '...'], and in { name: 'Cookie', value: '...' }.
    const isLabeled =
      (key === 'value' || (typeof key === 'number' && key % 2 === 1)) && isName(entries[index - 1]?.[1]);
    const canBeSecret = item !== null && item !== undefined && typeof item !== 'boolean' && typeof item !== 'function';
    return [key, canBeSecret && (isLabeled || isName(key)) ? STARS : inner(item)];
  });
  return after.every(([, item], index) => Object.is(item, entries[index]?.[1])) ? undefined : after;
}
