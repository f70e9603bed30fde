/**
 * A JSON parser that accepts and rejects exactly the same input as Python's. It accepts NaN, Infinity, integers of up
 * to 4300 digits, and lone surrogates. `{"__type__", "__value__"}` objects are converted to typed values bottom-up, as
 * with `object_hook`.
 *
 * Counterpart: json.loads in CPython 3.11 with kombu's object_hook. This parser is slower than `JSON.parse`, so json.ts
 * uses it only for input that `JSON.parse` would reject or parse differently.
 */
import { DecodeError } from '../../errors.ts';
import { DecodeMemory, Size, type Shape } from '../values/decode-memory.ts';
import { MAX_DEPTH, MAX_READ_DEPTH } from '../values/encodable.ts';
import { decodeTyped } from './json-types.ts';
import { MAX_ASSIGNED_KEYS, setOwn } from '../values/own-property.ts';
import { parseDecimalInt } from '../values/python-number.ts';
import { UnsupportedValueError } from '../values/unsupported-value.ts';
import { BACKSLASH, CLOSE_ARRAY, CLOSE_OBJECT, COLON, COMMA, QUOTE, skipSpace } from './json-scan.ts';

const MINUS = 0x2d;
const DOT = 0x2e;

const ESCAPES = new Map([
  ['"', '"'],
  ['\\', '\\'],
  ['/', '/'],
  ['b', '\b'],
  ['f', '\f'],
  ['n', '\n'],
  ['r', '\r'],
  ['t', '\t'],
]);

const isDigit = (code: number): boolean => code >= 0x30 && code <= 0x39;

/** Functions that replace parsed values, the innermost first. */
export interface JsonHooks {
  readonly float?: (value: number) => unknown;
  readonly object?: (object: Record<string, unknown>) => unknown;
  /** Like `object`, but also gets the keys in the order of the text. */
  readonly orderedObject?: (object: Record<string, unknown>, keys: readonly string[]) => unknown;
}

class JsonParser {
  readonly #text: string;
  readonly #hooks: JsonHooks;
  /** This parser builds larger objects than `JSON.parse`, for which json-limits.ts has counted. */
  readonly #memory = new DecodeMemory();
  #at = 0;
  // oxlint-disable-next-line no-control-regex -- control characters are exactly what a JSON string must not hold
  readonly #plainRun = /[^"\\\u0000-\u001f]*/y;

  constructor(text: string, hooks: JsonHooks) {
    this.#text = text;
    this.#hooks = hooks;
  }

  parse(): unknown {
    this.#skipSpace();
    const value = this.#value(1);
    this.#skipSpace();
    if (this.#at !== this.#text.length) this.#fail('the end of the text');
    return value;
  }

  #fail(expected: string, at = this.#at): never {
    const found = at < this.#text.length ? JSON.stringify(this.#text.slice(at, at + 12)) : 'the end';
    throw new DecodeError(`invalid JSON at character ${at}: expected ${expected}, found ${found}`);
  }

  #skipSpace(): void {
    this.#at = skipSpace(this.#text, this.#at);
  }

  #value(depth: number): unknown {
    const value = this.#anyValue(depth);
    if (typeof value === 'string') this.#memory.reserve(Size.text + value.length);
    else if (typeof value === 'object' && value !== null) this.#memory.reserve(Size.list);
    else this.#memory.reserve(typeof value === 'number' && !Number.isInteger(value) ? Size.text : Size.scalar);
    return value;
  }

  #anyValue(depth: number): unknown {
    switch (this.#text[this.#at]) {
      case '{':
        return this.#object(depth);
      case '[':
        return this.#array(depth);
      case '"':
        return this.#string();
      case 't':
        return this.#word('true', true);
      case 'f':
        return this.#word('false', false);
      case 'n':
        return this.#word('null', null);
      case 'N':
        return this.#word('NaN', NaN);
      case 'I':
        return this.#word('Infinity', Infinity);
      default:
        return this.#number();
    }
  }

  #word<T>(word: string, value: T): T {
    if (!this.#text.startsWith(word, this.#at)) this.#fail('a value');
    this.#at += word.length;
    return value;
  }

  #enter(depth: number): void {
    if (depth > MAX_READ_DEPTH) {
      throw new UnsupportedValueError(`JSON is nested more than ${MAX_DEPTH} levels deep, at character ${this.#at}`);
    }
    this.#at += 1;
    this.#skipSpace();
  }

  #array(depth: number): unknown[] {
    this.#enter(depth);
    const items: unknown[] = [];
    if (this.#text.charCodeAt(this.#at) === CLOSE_ARRAY) {
      this.#at += 1;
      return items;
    }
    for (;;) {
      items.push(this.#value(depth + 1));
      this.#skipSpace();
      const code = this.#text.charCodeAt(this.#at);
      if (code !== COMMA && code !== CLOSE_ARRAY) this.#fail("',' or ']'");
      this.#at += 1;
      // V8 gives a growing array room for 17 items, which is more than is counted for a short one.
      if (code === CLOSE_ARRAY) return items.length < 17 ? items.slice() : items;
      this.#skipSpace();
    }
  }

  #object(depth: number): unknown {
    this.#enter(depth);
    const object: Record<string, unknown> = {};
    if (this.#text.charCodeAt(this.#at) === CLOSE_OBJECT) {
      this.#at += 1;
      return object;
    }
    const { object: hook, orderedObject } = this.#hooks;
    const keys: string[] = [];
    for (let shape: Shape | undefined; ;) {
      if (this.#text.charCodeAt(this.#at) !== QUOTE) this.#fail('a key in double quotes');
      const key = this.#string();
      this.#skipSpace();
      if (this.#text.charCodeAt(this.#at) !== COLON) this.#fail("':'");
      this.#at += 1;
      this.#skipSpace();
      if (orderedObject !== undefined && !Object.hasOwn(object, key)) keys.push(key);
      shape = this.#memory.reserveKey(key, shape, MAX_ASSIGNED_KEYS);
      setOwn(object, key, this.#value(depth + 1));
      this.#skipSpace();
      const code = this.#text.charCodeAt(this.#at);
      if (code !== COMMA && code !== CLOSE_OBJECT) this.#fail("',' or '}'");
      this.#at += 1;
      if (code === CLOSE_OBJECT) break;
      this.#skipSpace();
    }
    if (orderedObject !== undefined) return orderedObject(object, keys);
    return hook === undefined ? object : hook(object);
  }

  #string(): string {
    const text = this.#text;
    this.#at += 1;
    let content = '';
    for (;;) {
      const start = this.#at;
      this.#plainRun.lastIndex = start;
      this.#plainRun.test(text);
      this.#at = this.#plainRun.lastIndex;
      content += text.slice(start, this.#at);
      const code = text.charCodeAt(this.#at);
      if (code === QUOTE) {
        this.#at += 1;
        return content;
      }
      if (code !== BACKSLASH) this.#fail('a closing quote and no bare control character');
      content += this.#escape();
    }
  }

  #escape(): string {
    const letter = this.#text[this.#at + 1] ?? '';
    if (letter === 'u') {
      const hex = this.#text.slice(this.#at + 2, this.#at + 6);
      if (!/^[0-9a-fA-F]{4}$/.test(hex)) this.#fail('four hexadecimal digits after \\u');
      this.#at += 6;
      return String.fromCharCode(parseInt(hex, 16)); // two escaped surrogates concatenate into a valid pair
    }
    const character = ESCAPES.get(letter);
    if (character === undefined) this.#fail('a known escape');
    this.#at += 2;
    return character;
  }

  #skipDigits(): number {
    const start = this.#at;
    while (isDigit(this.#text.charCodeAt(this.#at))) this.#at += 1;
    return this.#at - start;
  }

  #number(): unknown {
    const text = this.#text;
    const start = this.#at;
    if (text.charCodeAt(this.#at) === MINUS) {
      if (text[this.#at + 1] === 'I') {
        this.#at += 1;
        return this.#word('Infinity', -Infinity);
      }
      this.#at += 1;
    }
    if (text[this.#at] === '0') this.#at += 1;
    else if (this.#skipDigits() === 0) this.#fail('a value', start);
    const end = this.#at;
    // Read the optional fraction and exponent. If one has no digits, as in `1.` or `1e`, move back so that the number
    // ends before it. The caller then fails on the leftover `.` or `e`.
    if (text.charCodeAt(this.#at) === DOT) {
      this.#at += 1;
      if (this.#skipDigits() === 0) this.#at = end;
    }
    const fractionEnd = this.#at;
    if (text[this.#at] === 'e' || text[this.#at] === 'E') {
      this.#at += text[this.#at + 1] === '-' || text[this.#at + 1] === '+' ? 2 : 1;
      if (this.#skipDigits() === 0) this.#at = fractionEnd;
    }
    const literal = text.slice(start, this.#at);
    if (this.#at !== end) return this.#hooks.float?.(Number(literal)) ?? Number(literal);
    const integer = parseDecimalInt(literal);
    if (integer === null) throw new DecodeError(`the integer at character ${start} has too many digits`);
    return integer;
  }
}

/** Returns true for `{"__type__", "__value__"}`. */
export function isTypedObject(object: Record<string, unknown>): boolean {
  return Object.hasOwn(object, '__type__') && Object.hasOwn(object, '__value__') && Object.keys(object).length === 2;
}

const TYPED: JsonHooks = {
  object: (object) => (isTypedObject(object) ? decodeTyped(object['__type__'], object['__value__']) : object),
};

/** @throws DecodeError, with the character offset, for input that Python also rejects. */
export function parseJsonWith(text: string, hooks: JsonHooks): unknown {
  return new JsonParser(text, hooks).parse();
}

/**
 * Parses JSON with Python's rules, including kombu's typed values.
 *
 * @throws DecodeError, with the character offset, for input that Python also rejects.
 */
export function parsePythonJson(text: string): unknown {
  return parseJsonWith(text, TYPED);
}

/**
 * Like `parsePythonJson`, but leaves `{"__type__", "__value__"}` objects as plain objects, whether or not the type is
 * known.
 */
export function parseUntypedJson(text: string): unknown {
  return parseJsonWith(text, {});
}
