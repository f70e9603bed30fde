/** Checks a large JSON text before it is parsed. `JSON.parse` builds the whole value, however deep or large it is. */
import { isAscii } from 'node:buffer';
import { decodeUtf8 } from '../values/bytes.ts';
import { DecodeMemory, Size, type Shape } from '../values/decode-memory.ts';
import { MAX_DEPTH, MAX_READ_DEPTH } from '../values/encodable.ts';
import { UnsupportedValueError } from '../values/unsupported-value.ts';
import { BACKSLASH, CLOSE_ARRAY, CLOSE_OBJECT, COLON, COMMA, OPEN_ARRAY, OPEN_OBJECT, QUOTE } from './json-scan.ts';

/** The value of a shorter text takes at most 8 MiB, and its depth is checked after parsing. */
const MIN_CHECKED_LENGTH = 256 * 1024;

/** `JSON.parse` gives an object just the room for its members. This is one with a single member. */
const RECORD_BYTES = 32;
/** A member's number that has a fraction is a separate object. */
const FRACTION_BYTES = 16;

const DOT = 0x2e;

/** Returns the text of JSON that is safe to parse. Its syntax is left to the parser. @throws DecodeError */
export function parsableJson(data: Uint8Array | string): string {
  if (data.length < MIN_CHECKED_LENGTH) return typeof data === 'string' ? data : decodeUtf8(data);
  const memory = new DecodeMemory();
  // Node.js keeps a long ASCII text outside the heap.
  if (typeof data !== 'string' && !isAscii(data)) memory.reserve(data.length);
  const text = typeof data === 'string' ? data : decodeUtf8(data);
  let isMember = false;
  const shapes: (Shape | undefined)[] = [];
  for (let at = 0, depth = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) {
      const start = at;
      at = closingQuote(text, start);
      isMember = text.charCodeAt(at + 1) === COLON;
      if (isMember) shapes[depth] = memory.reserveKey(text.slice(start + 1, at), shapes[depth]);
      else memory.reserve(Size.text - Size.scalar + at - start);
    } else if (code === COMMA) memory.reserve(Size.scalar);
    else if (code === DOT && isMember) memory.reserve(FRACTION_BYTES);
    else if (code === CLOSE_ARRAY || code === CLOSE_OBJECT) depth -= 1;
    else if (code === OPEN_ARRAY || code === OPEN_OBJECT) {
      depth += 1;
      if (depth > MAX_READ_DEPTH) throw new UnsupportedValueError(`JSON is nested more than ${MAX_DEPTH} levels deep`);
      isMember = false;
      shapes[depth] = undefined;
      memory.reserve(code === OPEN_OBJECT && text.charCodeAt(at + 1) === QUOTE ? RECORD_BYTES : Size.list);
    }
  }
  return text;
}

function closingQuote(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(at - backslashes - 1) === BACKSLASH) backslashes += 1;
    if (backslashes % 2 === 0) return at;
  }
  return text.length;
}
