/**
 * Copies the properties of a thrown value that a `catch` may read, and none of its secrets. The errors of HTTP clients and
 * database drivers refer to their whole request, with its credentials and data.
 */
import { types } from 'node:util';
import { gettersOf } from '../../../../protocol/values/emptied.ts';
import { dateIsoformat } from '../../../../protocol/values/typed-values.ts';
import { readSafely } from '../../../../tasks/outcome/failure.ts';
import { cutText } from '../../../../util/values/cut-text.ts';
import { maskedText, STARS } from '../../../../util/values/masked-text.ts';
import { isPlainObject } from '../../../../util/values/objects.ts';
import { isSecretLabel, type SecretNames } from '../../../../util/values/secret-names.ts';
import { tryOr } from '../../../../util/values/try-or.ts';

/** The keys that lead from a thrown value to one of its properties. */
export type PropertyPath = readonly string[];

const MAX_DEPTH = 6;
const MAX_KEYS = 200;
const MAX_VALUES = 1000;
const MAX_CHARACTERS = 32_768;
/** Codes and ids are short, and are kept after any body. */
const SHORT_CHARACTERS = 100;
const MAX_LOST = 150;

const STANDARD_KEYS = ['name', 'message', 'stack', 'cause'];
/** Some classes hide these from `Object.keys`. */
const ERROR_KEYS = ['code', 'status', 'statusCode', 'response', 'errors', 'issues'];
const RESPONSE_KEYS = ['status', 'statusCode', 'statusText', 'statusMessage', 'ok', 'headers', 'data', 'body', 'text'];
const HEADERS = ['retry-after', 'content-type', 'x-request-id', 'x-ratelimit-remaining', 'x-ratelimit-reset'];
const WORD_BREAK = /[\W_]+|(?<=[a-z])(?=[A-Z])/u;
const BODY = /^(?:data|body)$/u;
const HTTP_METHOD = /^(?:get|head|post|put|patch|delete|options)$/iu;
const REQUEST_PARTS = ['headers', 'url', 'body', 'json', 'data'];
const REQUEST_DATA = /^request_?(?:body|data|params)/iu;
/** The values of a database statement. mysql2 writes them into `sql`. */
const STATEMENT_DATA = /^(?:sql|params|parameters)$/u;

/** One copy of a thrown value. Its causes share its limits. */
export class PropertyCopier {
  /** The properties that were left out, masked or cut. */
  readonly lost: PropertyPath[] = [];
  readonly #secretNames: SecretNames;
  #values = MAX_VALUES;
  #characters = MAX_CHARACTERS;

  constructor(secretNames: SecretNames) {
    this.#secretNames = secretNames;
  }

  /** Returns the properties of an error, other than its name, message, stack and cause. */
  ofError(error: Error, path: PropertyPath): Record<string, unknown> {
    // Getters may read private fields, which a copy does not have.
    const all = [...Object.getOwnPropertyNames(error), ...gettersOf(error), ...ERROR_KEYS];
    const readable = new Set([...ERROR_KEYS, ...Object.keys(error), ...gettersOf(error)]);
    const isStatement = ['query', 'sql'].some((key) => typeof readSafely(error, key) === 'string');
    const keys = all.filter((key) => !STANDARD_KEYS.includes(key));
    const isKept = (key: string): boolean => readable.has(key) && !(isStatement && STATEMENT_DATA.test(key));
    return this.#record(error, keys, isKept, path);
  }

  /** Returns undefined for a value that cannot be copied. */
  of(value: unknown, path: PropertyPath): unknown {
    if (value === null || value === undefined || typeof value === 'boolean') return value;
    this.#values -= 1;
    // A proxy, getter or iterator may throw, and must not replace the step's own error.
    const copy = this.#isSecret(value, path) ? STARS : tryOr(() => this.#copy(value, path), undefined);
    if (copy === undefined || (typeof copy === 'string' && copy !== value)) this.lose(path);
    return copy;
  }

  lose(path: PropertyPath): void {
    // A response's many members must not crowd out the error's own.
    if (this.lost.length < (path.length > 1 ? MAX_LOST : MAX_LOST + MAX_KEYS)) this.lost.push(path);
  }

  /** A text is secret if any word of its name says so, as in `passwordHash`. A `keyPattern` or `tokenCount` is not. */
  #isSecret(value: unknown, path: PropertyPath): boolean {
    const name = path.findLast((key) => !/^\d+$/u.test(key)) ?? '';
    const words = typeof value === 'string' ? name.split(WORD_BREAK) : [];
    return typeof value !== 'function' && [name, ...words].some((each) => isSecretLabel(each, this.#secretNames));
  }

  #copy(value: unknown, path: PropertyPath): unknown {
    if (typeof value === 'number') return value;
    if (typeof value === 'string') return this.#text(value);
    if (typeof value !== 'object' || value === null || path.length > MAX_DEPTH || this.#values < 0) return undefined;
    if (types.isDate(value)) return dateIsoformat(value) === null ? undefined : value;
    if (Array.isArray(value)) return this.#list(value, path);
    if (isError(value)) {
      const message = this.of(value.message, [...path, 'message']);
      return { name: this.of(value.name, [...path, 'name']), message, ...this.ofError(value, path) };
    }
    if (!isPlainObject(value)) return this.#instance(value, path);
    // kombu's JSON would read an object with this key as a value of another type.
    if ('__type__' in value) return undefined;
    const isReduced = isRequest(value) && !isInResponseBody(path);
    return this.#record(value, Object.keys(value), (key) => !isReduced || key === 'method' || key === 'url', path);
  }

  #text(text: string): string {
    const length = Math.max(this.#characters, SHORT_CHARACTERS);
    const masked = cutText(maskedText(text, length, this.#secretNames), length);
    this.#characters -= masked.length;
    // A body that is JSON must still parse.
    return masked !== text && /^\s*[[{]/u.test(text) ? masked.replaceAll(`'${STARS}'`, `"${STARS}"`) : masked;
  }

  #list(items: readonly unknown[], path: PropertyPath): unknown[] {
    if (items.length > MAX_KEYS) this.lose(path);
    // A pair, or a flat list of headers: ['Cookie', '...'].
    const isLabel = (item: unknown): boolean =>
      typeof item === 'string' && /^[\w-]{1,100}$/u.test(item) && isSecretLabel(item, this.#secretNames);
    return items.slice(0, MAX_KEYS).map((item, index) => {
      if (index % 2 === 0 || !isLabel(items[index - 1])) return this.of(item, [...path, String(index)]) ?? null;
      this.lose([...path, String(index)]);
      return STARS;
    });
  }

  /** Of the instances of other classes, only responses and headers are known well enough. */
  #instance(value: object, path: PropertyPath): unknown {
    if (path.at(-1) === 'headers') {
      const headers = headersOf(value);
      return this.#record(headers, Object.keys(headers), (name) => HEADERS.includes(name), path);
    }
    const hasStatus = typeof (readSafely(value, 'status') ?? readSafely(value, 'statusCode')) === 'number';
    if (!hasStatus && path.at(-1) !== 'response') return undefined;
    const members = [...Object.keys(value), ...Object.getOwnPropertyNames(Object.getPrototypeOf(value))];
    const keys = [...RESPONSE_KEYS, ...members.filter((key) => key !== 'constructor' && !key.startsWith('_'))];
    return this.#record(value, keys, (key) => RESPONSE_KEYS.includes(key), path);
  }

  #record(
    from: object,
    keys: readonly string[],
    isKept: (key: string) => boolean,
    path: PropertyPath,
  ): Record<string, unknown> {
    const entries = [...new Set(keys)].flatMap((key, index) => {
      const value = readSafely(from, key);
      if (value === undefined) return [];
      const isCopied = index < MAX_KEYS && isKept(key) && !REQUEST_DATA.test(key);
      if (!isCopied) this.lose([...path, key]);
      const copy = isCopied ? this.of(value, [...path, key]) : undefined;
      return copy === undefined ? [] : [[key, copy] as const];
    });
    return Object.fromEntries(entries);
  }
}

export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value);
}

/** Returns true for the options of an HTTP request, which have its credentials and its body. */
function isRequest(value: Record<string, unknown>): boolean {
  const { method } = value;
  return typeof method === 'string' && HTTP_METHOD.test(method) && REQUEST_PARTS.some((part) => part in value);
}

/** A server may name the method and URL in its own description of the error. */
function isInResponseBody(path: PropertyPath): boolean {
  return path.some((key, index) => BODY.test(key) && path[index - 1] === 'response');
}

/** Reads a `Headers` of fetch or axios. */
function headersOf(headers: object): Record<string, unknown> {
  const entries = Symbol.iterator in headers ? [...(headers as Iterable<[string, unknown]>)] : Object.entries(headers);
  return Object.fromEntries(entries.map(([name, value]) => [name.toLowerCase(), value]));
}
