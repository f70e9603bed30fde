/**
 * Collects JSON in a reused buffer. Joining strings allocates several times the result, and one piece that came from
 * non-ASCII text would make V8 store the whole message, and its Redis command, with two bytes per character.
 *
 * The loops call `String.prototype.charCodeAt` directly. `text.charCodeAt` is looked up for every character once a function
 * has seen more than four of V8's kinds of string, and V8 does not inline a helper this deep in an encoder.
 */

const KEPT_BYTES = 64 * 1024;
/** From this length on, a call into Node.js copies a string faster than a loop does. */
const LONG = 64;
const PRINTABLE = /^[ -~]*$/;
const [SPACE, QUOTE, BACKSLASH, LETTER_U, DELETE] = [0x20, 0x22, 0x5c, 0x75, 0x7f];
const MAX_ESCAPE_LENGTH = '\\uXXXX'.length;
const HEX = Buffer.from('0123456789abcdef');
/** By UTF-16 code unit: the character after the backslash of its escape, or 0 if it needs none. */
const ESCAPES = new Uint8Array(0x10000).fill(LETTER_U).fill(0, SPACE, DELETE);
for (const pair of ['""', '\\\\', '\bb', '\ff', '\nn', '\rr', '\tt']) ESCAPES[pair.charCodeAt(0)] = pair.charCodeAt(1);

/** Text is escaped from a copy of its UTF-16 code units, which a loop reads about twice as fast as a string. */
const PIECE_LENGTH = 2048;
const piece = Buffer.allocUnsafeSlow(2 * PIECE_LENGTH);
const units = new DataView(piece.buffer);

/** Writes the escape of a code unit, and returns the position after it. */
function writeEscape(bytes: Buffer, start: number, code: number): number {
  const escape = ESCAPES[code] as number;
  let end = start;
  bytes[end++] = BACKSLASH;
  bytes[end++] = escape;
  if (escape === LETTER_U)
    for (let shift = 12; shift >= 0; shift -= 4) bytes[end++] = HEX[(code >> shift) & 0xf] as number;
  return end;
}

/** One character class without the quote and the backslash takes three times as long on base64. */
function needsEscape(text: string): boolean {
  return text.includes('"') || text.includes('\\') || !PRINTABLE.test(text);
}

export class JsonOutput {
  readonly #kept = Buffer.allocUnsafeSlow(KEPT_BYTES);
  #bytes = this.#kept;
  #length = 0;

  /** Returns what `write` appends. Calls can be nested, as by a `toJSON` method that serializes something. */
  collect(write: () => void): string {
    const start = this.#length;
    try {
      write();
      return this.#bytes.toString('latin1', start, this.#length);
    } finally {
      this.#length = start;
      if (start === 0) this.#bytes = this.#kept;
    }
  }

  /** Appends ASCII text unchanged. */
  raw(text: string): void {
    const { length } = text;
    const bytes = this.#reserve(length);
    const start = this.#length;
    if (length >= LONG) bytes.write(text, start, 'latin1');
    else for (let at = 0; at < length; at += 1) bytes[start + at] = String.prototype.charCodeAt.call(text, at);
    this.#length = start + length;
  }

  /** Appends a bracket or a quote. */
  character(text: '[' | ']' | '{' | '}' | '"'): void {
    this.#reserve(1)[this.#length++] = text.charCodeAt(0);
  }

  /** Appends a separator, and the space that Python writes after it. */
  separator(text: ',' | ':'): void {
    const bytes = this.#reserve(2);
    bytes[this.#length++] = text.charCodeAt(0);
    bytes[this.#length++] = SPACE;
  }

  /** Appends a string literal. Like Python's `json.dumps`, it escapes everything but printable ASCII. */
  string(text: string): void {
    const { length } = text;
    if (length >= LONG) {
      this.#longString(text);
      return;
    }
    const bytes = this.#reserve(MAX_ESCAPE_LENGTH * length + 2);
    let end = this.#length;
    bytes[end++] = QUOTE;
    for (let at = 0; at < length; at += 1) {
      const code = String.prototype.charCodeAt.call(text, at);
      if (ESCAPES[code] === 0) bytes[end++] = code;
      else end = writeEscape(bytes, end, code);
    }
    bytes[end++] = QUOTE;
    this.#length = end;
  }

  #longString(text: string): void {
    this.character('"');
    if (needsEscape(text))
      for (let from = 0; from < text.length; from += PIECE_LENGTH) this.#escape(text.slice(from, from + PIECE_LENGTH));
    else this.raw(text);
    this.character('"');
  }

  #escape(text: string): void {
    const size = piece.write(text, 'utf16le');
    const bytes = this.#reserve(MAX_ESCAPE_LENGTH * text.length);
    let end = this.#length;
    for (let at = 0; at < size; at += 2) {
      const code = units.getUint16(at, true);
      if (ESCAPES[code] === 0) bytes[end++] = code;
      else end = writeEscape(bytes, end, code);
    }
    this.#length = end;
  }

  #reserve(count: number): Buffer {
    if (this.#length + count > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(Math.ceil(1.5 * (this.#length + count)));
      this.#bytes.copy(larger, 0, 0, this.#length);
      this.#bytes = larger;
    }
    return this.#bytes;
  }
}
