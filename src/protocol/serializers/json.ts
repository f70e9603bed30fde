/**
 * Encodes and decodes JSON as kombu does. Counterpart: kombu/utils/json.py on CPython 3.11; `dumps` produces the same
 * bytes.
 *
 * JavaScript causes two differences. `1.0` equals `1`, so a float without a fraction is written back as an integer.
 * Keys that look like array indices come first in an object; use a Map to preserve their order.
 */
import { types } from 'node:util';
import { DecodeError } from '../../errors.ts';
import { enterObject, mapKey, MAX_DEPTH, Refusal, assertEncodable, toEncodeError } from '../values/encodable.ts';
import { parsePythonJson } from './json-parser.ts';
import { encodeTyped } from './json-types.ts';
import { isTooLongInt, formatNumber, MAX_INT_DIGITS } from '../values/python-number.ts';

/**
 * Parses JSON with Python's rules (see json-parser.ts), including kombu's typed values.
 * @throws DecodeError
 */
export function loads(text: string): unknown {
  // If an object repeats a key, JSON.parse drops the earlier value, but Python still decodes it. So everything that can
  // make Python fail is searched for in the text. All other differences show in the parsed value.
  if (mayHaveTypedValue(text) || mayHaveTooLongInt(text)) return parsePythonJson(text);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return parsePythonJson(text); // accepts NaN and Infinity, or throws a precise DecodeError
  }
  return isAsInPython(value, MAX_DEPTH) ? value : parsePythonJson(text);
}

/** Returns true if the JSON may have the key `__type__`, whose characters can be written as escapes. */
function mayHaveTypedValue(text: string): boolean {
  for (let at = text.indexOf('\\u00'); at !== -1; at = text.indexOf('\\u00', at + 4)) {
    const digit = text.charAt(at + 4);
    if (digit >= '5' && digit <= '7') return true;
  }
  return text.includes('__type__');
}

const HALF_OF_LONG_INT = new RegExp(`\\d{${MAX_INT_DIGITS / 2}}`, 'y');

/** Any run of more digits than Python accepts contains one of these aligned halves. */
function mayHaveTooLongInt(text: string): boolean {
  for (let at = 0; text.length > MAX_INT_DIGITS && at < text.length; at += MAX_INT_DIGITS / 2) {
    HALF_OF_LONG_INT.lastIndex = at;
    if (HALF_OF_LONG_INT.test(text)) return true;
  }
  return false;
}

/** Returns false if the value may have come from an integer too large for a number, or from the integer `-0`. */
function isAsInPython(value: unknown, levels: number): boolean {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER && !Object.is(value, -0);
  if (typeof value !== 'object' || value === null) return true;
  if (levels === 0) throw new DecodeError(`JSON is nested more than ${MAX_DEPTH} levels deep`);
  for (const item of Array.isArray(value) ? value : Object.values(value)) {
    if (typeof item !== 'string' && !isAsInPython(item, levels - 1)) return false;
  }
  return true;
}

/**
 * Serializes a value to the same JSON as kombu, byte for byte. `undefined` is omitted from objects and becomes null in
 * arrays. An object with `toJSON()` is replaced by that method's result (`__json__` in kombu). A Map becomes an object,
 * with keys converted as in Python.
 * @throws EncodeError, with the path of the offending value, for values that kombu also rejects, such as sets, errors
 * and cycles
 */
export function dumps(value: unknown): string {
  const ancestors: object[] = [];
  try {
    return encode(value, ancestors);
  } catch (error) {
    throw toEncodeError(error, ancestors);
  }
}

function encode(value: unknown, ancestors: object[]): string {
  switch (typeof value) {
    case 'string':
      return encodeString(value);
    case 'number':
      return formatNumber(value);
    case 'boolean':
      return value ? 'true' : 'false';
    case 'undefined':
      return 'null';
    case 'bigint':
      if (isTooLongInt(value)) throw new Refusal('the integer has too many digits for Python', value);
      return value.toString();
    case 'object':
      return value === null ? 'null' : encodeObject(value, ancestors);
    case 'function':
      throw new Refusal('a function is not serializable', value);
    case 'symbol':
      throw new Refusal('a symbol is not serializable', value);
  }
}

/** Cache of `\uXXXX` escapes, indexed by code unit. It doubles the speed of encoding non-ASCII strings. */
const ESCAPES: string[] = [];

function escapeUnits(units: string): string {
  let text = '';
  for (let at = 0; at < units.length; at += 1) {
    const code = units.charCodeAt(at);
    text += ESCAPES[code] ??= `\\u${code.toString(16).padStart(4, '0')}`;
  }
  return text;
}

function encodeString(text: string): string {
  if (!/[^ !#-[\]-~]/.test(text)) return `"${text}"`;
  // Python's `json.dumps` writes only ASCII. `JSON.stringify` already escapes quotes, backslashes and control
  // characters as Python does, so only the non-ASCII characters remain to be written as `\uXXXX`.
  return JSON.stringify(text).replace(/[^ -~]+/g, escapeUnits);
}

function encodeObject(value: object, ancestors: object[]): string {
  enterObject(value, ancestors);
  const text = Array.isArray(value) ? encodeArray(value, ancestors) : encodeNonArray(value, ancestors);
  ancestors.pop();
  return text;
}

function encodeArray(items: readonly unknown[], ancestors: object[]): string {
  let text = '[';
  for (let index = 0; index < items.length; index += 1) {
    if (index > 0) text += ', ';
    text += encode(items[index], ancestors);
  }
  return `${text}]`;
}

function encodeNonArray(value: object, ancestors: object[]): string {
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    if (value instanceof EncodedJson) return value.text;
    const typed = encodeTyped(value);
    if (typed !== null)
      return `{"__type__": ${encodeString(typed.type)}, "__value__": ${encode(typed.value, ancestors)}}`;
  }
  if ('toJSON' in value && typeof value.toJSON === 'function') {
    const replaced: unknown = (value as { toJSON(): unknown }).toJSON();
    return encode(replaced, ancestors);
  }
  if (types.isMap(value)) return encodeMap(value, ancestors);
  if (types.isBoxedPrimitive(value)) return encode(value.valueOf(), ancestors);
  assertEncodable(value);
  const record = value as Record<string, unknown>;
  // Build the object's JSON from an array that is joined once. Appending with `+=` would allocate an intermediate
  // string for every key and value.
  const parts: string[] = [];
  for (const key of Object.keys(record)) {
    const item = record[key];
    if (item !== undefined) parts.push(keyText(key), encode(item, ancestors));
  }
  if (parts.length === 0) return '{}';
  parts[0] = `{${parts[0]?.slice(2) ?? ''}`;
  parts.push('}');
  return parts.join('');
}

/** Cache of encoded keys with their separators, as in `, "key": `. Messages repeat the same keys. */
const keyCache = new Map<string, string>();
const MAX_CACHED_KEYS = 1000;

export function keyText(key: string): string {
  let text = keyCache.get(key);
  if (text === undefined) {
    text = `, ${encodeString(key)}: `;
    if (keyCache.size < MAX_CACHED_KEYS && key.length < 100) keyCache.set(key, text);
  }
  return text;
}

function encodeMap(map: ReadonlyMap<unknown, unknown>, ancestors: object[]): string {
  let text = '';
  for (const [key, item] of map) {
    if (item === undefined) continue;
    text += `${text === '' ? '' : ', '}${encodeString(mapKey(key))}: ${encode(item, ancestors)}`;
  }
  return `{${text}}`;
}

/**
 * Wraps a value that is already serialized as JSON. It lets the worker copy a return value from a child process into
 * the stored result, or into the next task's arguments, without parsing it.
 */
export class EncodedJson {
  /** The JSON string, as produced by `dumps`. */
  readonly text: string;
  #value: unknown;
  #isParsed = false;

  constructor(text: string) {
    this.text = text;
  }

  /** The decoded value. It is parsed on first access and then cached. */
  get value(): unknown {
    if (!this.#isParsed) {
      this.#value = loads(this.text);
      this.#isParsed = true;
    }
    return this.#value;
  }

  /** Returns the decoded value, for code that converts it to another format, such as another serializer or a repr. */
  toJSON(): unknown {
    return this.value;
  }
}

/** Returns the decoded value of an EncodedJson, or any other value unchanged. */
export function plainValue(value: unknown): unknown {
  return value instanceof EncodedJson ? value.value : value;
}
