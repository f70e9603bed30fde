/**
 * Scans JSON without building values, so that callers can validate, slice and patch it without serializing it again.
 *
 * The grammar is that of Python's json.loads: strict JSON plus the bare tokens NaN, Infinity and -Infinity. The scanner
 * is iterative, so deep nesting cannot overflow the stack. It also works on bytes decoded as latin1, because all
 * characters in the grammar are ASCII.
 */
import { DecodeError } from '../../errors.ts';

/** A range of the JSON string, for use as `text.slice(start, end)`. */
export interface Span {
  start: number;
  end: number;
}

/** The offsets of one object member. `text.slice(keyStart, keyEnd)` is the key, including its quotes. */
export interface MemberSpan {
  keyStart: number;
  keyEnd: number;
  valueStart: number;
  valueEnd: number;
}

/** The members of an object in order, including duplicate keys, and the offset where it ends. */
export interface ObjectSpan {
  members: MemberSpan[];
  end: number;
}

export const QUOTE = 0x22;
export const COMMA = 0x2c;
export const COLON = 0x3a;
export const OPEN_ARRAY = 0x5b;
export const CLOSE_ARRAY = 0x5d;
export const OPEN_OBJECT = 0x7b;
export const CLOSE_OBJECT = 0x7d;
export const BACKSLASH = 0x5c;
const LETTER_U = 0x75;

const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null|NaN|-?Infinity/y;
/** Matches a run of characters other than control characters, double quotes and backslashes. */
const UNESCAPED = /[ !#-[\]-\uffff]+/y;

/** Returns the first offset at or after `pos` that is not whitespace. */
export function skipSpace(text: string, pos: number): number {
  for (;;) {
    const code = text.charCodeAt(pos);
    if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return pos;
    pos++;
  }
}

/**
 * Returns the offset just after the value that starts at `pos`. Leading whitespace is skipped.
 * @throws DecodeError if the value is invalid or has more than `maxDepth` levels of objects and arrays
 */
export function skipValue(text: string, pos: number, maxDepth = Infinity): number {
  /** A stack with the expected closing bracket of each open object or array. */
  const open: number[] = [];
  for (;;) {
    pos = skipSpace(text, pos);
    const code = text.charCodeAt(pos);
    if (code === OPEN_OBJECT || code === OPEN_ARRAY) {
      if (open.length >= maxDepth) throw new DecodeError(`JSON is nested deeper than ${maxDepth} levels`);
      const close = code === OPEN_OBJECT ? CLOSE_OBJECT : CLOSE_ARRAY;
      pos = skipSpace(text, pos + 1);
      if (text.charCodeAt(pos) !== close) {
        open.push(close);
        if (close === CLOSE_OBJECT) pos = skipKey(text, pos);
        continue;
      }
      pos++;
    } else if (code === QUOTE) {
      pos = skipString(text, pos);
    } else {
      pos = skipScalar(text, pos);
    }

    for (;;) {
      const close = open[open.length - 1];
      if (close === undefined) return pos;
      pos = skipSpace(text, pos);
      const next = text.charCodeAt(pos);
      if (next === COMMA) {
        pos = close === CLOSE_OBJECT ? skipKey(text, skipSpace(text, pos + 1)) : pos + 1;
        break;
      }
      if (next !== close) throw unexpected(text, pos);
      open.pop();
      pos++;
    }
  }
}

/** @throws DecodeError if anything other than whitespace follows `pos` */
export function expectEnd(text: string, pos: number): void {
  pos = skipSpace(text, pos);
  if (pos < text.length) throw unexpected(text, pos);
}

/** @throws DecodeError if there is no valid object at `pos` */
export function scanMembers(text: string, pos: number): ObjectSpan {
  pos = expect(text, skipSpace(text, pos), OPEN_OBJECT);
  const members: MemberSpan[] = [];
  pos = skipSpace(text, pos);
  if (text.charCodeAt(pos) === CLOSE_OBJECT) return { members, end: pos + 1 };
  for (;;) {
    const keyStart = skipSpace(text, pos);
    const keyEnd = skipString(text, keyStart);
    const valueStart = skipSpace(text, expect(text, skipSpace(text, keyEnd), COLON));
    const valueEnd = skipValue(text, valueStart);
    members.push({ keyStart, keyEnd, valueStart, valueEnd });
    pos = skipSpace(text, valueEnd);
    if (text.charCodeAt(pos) === CLOSE_OBJECT) return { members, end: pos + 1 };
    pos = expect(text, pos, COMMA);
  }
}

/**
 * Returns the ranges of the elements of the array at `pos`, and the offset where the array ends.
 * @throws DecodeError if there is no valid array at `pos`
 */
export function scanElements(text: string, pos: number): { elements: Span[]; end: number } {
  pos = expect(text, skipSpace(text, pos), OPEN_ARRAY);
  const elements: Span[] = [];
  pos = skipSpace(text, pos);
  if (text.charCodeAt(pos) === CLOSE_ARRAY) return { elements, end: pos + 1 };
  for (;;) {
    const start = skipSpace(text, pos);
    const end = skipValue(text, start);
    elements.push({ start, end });
    pos = skipSpace(text, end);
    if (text.charCodeAt(pos) === CLOSE_ARRAY) return { elements, end: pos + 1 };
    pos = expect(text, pos, COMMA);
  }
}

/**
 * Finds the last member with the given name, because parsers keep the last of duplicate keys. Escape sequences in keys
 * are decoded for the comparison.
 */
export function lastMember(text: string, members: readonly MemberSpan[], name: string): MemberSpan | undefined {
  const quoted = JSON.stringify(name);
  return members.findLast(({ keyStart, keyEnd }) => {
    const key = text.slice(keyStart, keyEnd);
    return key === quoted || (key.includes('\\') && JSON.parse(key) === name);
  });
}

export function isObjectAt(text: string, pos: number): boolean {
  return text.charCodeAt(pos) === OPEN_OBJECT;
}

export function isStringAt(text: string, pos: number): boolean {
  return text.charCodeAt(pos) === QUOTE;
}

function skipKey(text: string, pos: number): number {
  return expect(text, skipSpace(text, skipString(text, pos)), COLON);
}

function skipString(text: string, pos: number): number {
  // Step through the string one escape or run of plain characters at a time. A single regular expression for the whole
  // string would overflow V8's stack if the string has millions of escapes.
  pos = expect(text, pos, QUOTE);
  for (;;) {
    const code = text.charCodeAt(pos);
    if (code === QUOTE) return pos + 1;
    pos = code === BACKSLASH ? skipEscape(text, pos) : skipUnescaped(text, pos);
  }
}

/**
 * Skips a run of unescaped characters with one regex match. This must be fast, because a message body is one such run
 * and can be megabytes long.
 */
function skipUnescaped(text: string, pos: number): number {
  UNESCAPED.lastIndex = pos;
  if (!UNESCAPED.test(text)) throw unexpected(text, pos);
  return UNESCAPED.lastIndex;
}

function skipEscape(text: string, pos: number): number {
  const code = text.charCodeAt(pos + 1);
  if (code === LETTER_U && /^[\da-fA-F]{4}$/.test(text.slice(pos + 2, pos + 6))) return pos + 6;
  if (code !== LETTER_U && '"\\/bfnrt'.includes(text.charAt(pos + 1)) && pos + 1 < text.length) return pos + 2;
  throw unexpected(text, pos);
}

function skipScalar(text: string, pos: number): number {
  SCALAR.lastIndex = pos;
  if (!SCALAR.test(text)) throw unexpected(text, pos);
  return SCALAR.lastIndex;
}

function expect(text: string, pos: number, code: number): number {
  if (text.charCodeAt(pos) !== code) throw unexpected(text, pos);
  return pos + 1;
}

function unexpected(text: string, pos: number): DecodeError {
  return new DecodeError(
    pos >= text.length
      ? `JSON ends too early, at character ${pos}`
      : `JSON has an unexpected ${JSON.stringify(text.slice(pos, pos + 10))} at character ${pos}`,
  );
}
