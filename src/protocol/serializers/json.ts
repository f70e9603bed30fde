/**
 * Encodes and decodes JSON as kombu does. Counterpart: kombu/utils/json.py on CPython 3.11; `dumps` produces the same
 * bytes.
 *
 * JavaScript causes two differences. `1.0` equals `1`, so a float without a fraction is written back as an integer.
 * Keys that look like array indices come first in an object; use a Map to preserve their order. verbatim.ts
 * avoids both for values that are only passed on.
 */
import { types } from 'node:util';
import {
  assertEncodable,
  enterObject,
  mapKey,
  MAX_DEPTH,
  MAX_READ_DEPTH,
  Refusal,
  withAncestors,
} from '../values/encodable.ts';
import { JsonOutput } from './json-output.ts';
import { parsePythonJson } from './json-parser.ts';
import { encodeTyped } from './json-types.ts';
import { floatRepr, isTooLongInt, formatNumber, MAX_INT_DIGITS, WholeFloat } from '../values/python-number.ts';
import { shareType } from '../../util/values/share-type.ts';
import { UnsupportedValueError } from '../values/unsupported-value.ts';
import { asText } from '../values/as-text.ts';
import { jsonOf, ownData } from '../../util/values/http-request.ts';

/** A function that parses JSON: `loads`, or one that returns another form of the values. */
export type LoadJson = (text: string) => unknown;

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
  if (isAsInPython(value, MAX_READ_DEPTH)) return value;
  // oxlint-disable-next-line no-useless-assignment -- the heap may have no room for both values
  value = undefined;
  return parsePythonJson(text);
}

/** Like `loads`, for a value that user code gets. @throws DecodeError */
export function loadsAsText(text: string): unknown {
  const value = loads(text);
  return mayHaveTypedValue(text) ? asText(value) : value;
}

/** Returns true if the JSON may have the key `__type__`, whose characters can be written as escapes. */
export function mayHaveTypedValue(text: string): boolean {
  // Text with accents has many escapes. Without two plain underscores, only an escaped one (`\u005f`) can begin the key.
  if (!text.includes('__')) return text.includes('\\u005');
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
  if (levels === 0) throw new UnsupportedValueError(`JSON is nested more than ${MAX_DEPTH} levels deep`);
  // Iterators and `Object.values` would allocate half as much as the parser has, and take three times as long as these loops.
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at += 1) if (!isAsInPython(value[at], levels - 1)) return false;
  } else {
    const record = value as Record<string, unknown>;
    for (const key in record)
      if (Object.prototype.hasOwnProperty.call(record, key) && !isAsInPython(record[key], levels - 1)) return false;
  }
  return true;
}

const output = new JsonOutput();

/**
 * Serializes a value to the same JSON as kombu, byte for byte. `undefined` is omitted from objects and becomes null in
 * arrays. An object with `toJSON()` is replaced by that method's result (`__json__` in kombu). A Map becomes an object,
 * with keys converted as in Python.
 * @throws EncodeError, with the path of the offending value, for values that kombu also rejects, such as sets, errors
 * and cycles
 */
export function dumps(value: unknown): string {
  return withAncestors((ancestors) => output.collect(() => encode(value, ancestors)));
}

/** Like `dumps`, for a record of the package around a user's value. An error's path and the depth start at that value. */
export function dumpsWrapper(record: Readonly<Record<string, unknown>>): string {
  return withAncestors((ancestors) => output.collect(() => encodeRecord(record, ancestors)));
}

function encode(value: unknown, ancestors: object[]): void {
  if (typeof value === 'string') output.string(value);
  else if (typeof value !== 'object' || value === null) output.raw(scalarText(value));
  else {
    enterObject(value, ancestors);
    if (Array.isArray(value)) encodeArray(value, ancestors);
    else encodeObject(value, ancestors);
    ancestors.pop();
  }
}

function scalarText(value: unknown): string {
  if (value === null || value === undefined) return 'null';
  if (typeof value === 'number') return formatNumber(value);
  if (typeof value === 'boolean') return value ? 'true' : 'false';
  if (typeof value !== 'bigint') throw new Refusal(`a ${typeof value} is not serializable`, value);
  if (isTooLongInt(value)) throw new Refusal('the integer has too many digits for Python', value);
  return value.toString();
}

function encodeArray(items: readonly unknown[], ancestors: object[]): void {
  output.character('[');
  for (let index = 0; index < items.length; index += 1) {
    if (index > 0) output.separator(',');
    encode(items[index], ancestors);
  }
  output.character(']');
}

function encodeObject(value: object, ancestors: object[]): void {
  // The checks for other classes call into V8, so plain objects skip them.
  const isPlain = Object.getPrototypeOf(value) === Object.prototype;
  const isEncoded = !isPlain && value instanceof EncodedJson;
  const typed = isPlain || isEncoded ? null : encodeTyped(value);
  if (isEncoded) output.raw(value.text);
  else if (!isPlain && value instanceof WholeFloat) output.raw(floatRepr(value.value));
  else if (typed !== null) encodeRecord({ __type__: typed.type, __value__: typed.value ?? null }, ancestors);
  else if ('toJSON' in value && typeof value.toJSON === 'function') encode(jsonOf(value), ancestors);
  else if (!isPlain && types.isMap(value)) encodeMap(value, ancestors);
  else if (!isPlain && types.isBoxedPrimitive(value)) encode(value.valueOf(), ancestors);
  else {
    assertEncodable(value);
    encodeRecord(ownData(value) as Record<string, unknown>, ancestors);
  }
}

function encodeRecord(record: Readonly<Record<string, unknown>>, ancestors: object[]): void {
  let count = 0;
  output.character('{');
  // In this form of loop, V8 reads each property by its position instead of looking up its name.
  for (const key in record) {
    const item = Object.prototype.hasOwnProperty.call(record, key) ? record[key] : undefined;
    if (item !== undefined) encodeMember(count++, key, item, ancestors);
  }
  output.character('}');
}

function encodeMap(map: ReadonlyMap<unknown, unknown>, ancestors: object[]): void {
  let count = 0;
  output.character('{');
  for (const [key, item] of map) if (item !== undefined) encodeMember(count++, mapKey(key), item, ancestors);
  output.character('}');
}

function encodeMember(index: number, key: string, item: unknown, ancestors: object[]): void {
  if (index > 0) output.separator(',');
  output.string(key);
  output.separator(':');
  encode(item, ancestors);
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

shareType(EncodedJson, 'EncodedJson');

/** Returns the decoded value of an EncodedJson, or any other value unchanged. */
export function plainValue(value: unknown): unknown {
  return value instanceof EncodedJson ? value.value : value;
}
