/**
 * Collects JSON in a reused buffer. Joining strings allocates several times the result, and one piece that came from
 * non-ASCII text would make V8 store the whole message, and its Redis command, with two bytes per character.
 */

const KEPT_BYTES = 64 * 1024;
/** From this length on, a call into Node.js copies a string faster than a loop does. */
const LONG = 64;
const PRINTABLE = /^[ -~]*$/;
const [SPACE, BACKSLASH, LETTER_U] = [0x20, 0x5c, 0x75];
const HEX = Buffer.from('0123456789abcdef');
const SHORT_ESCAPES = new Map(
  ['""', '\\\\', '\bb', '\ff', '\nn', '\rr', '\tt'].map((pair) => [codeAt(pair, 0), codeAt(pair, 1)]),
);
/** By ASCII code: the character after the backslash of its escape, or 0 if it needs none. */
const ESCAPES = Uint8Array.from(
  { length: 0x7f },
  (_, code) => SHORT_ESCAPES.get(code) ?? (code < SPACE ? LETTER_U : 0),
);

/** Text is escaped from a copy of its UTF-16 code units, which a loop reads about twice as fast as a string. */
const PIECE_LENGTH = 2048;
const piece = Buffer.allocUnsafeSlow(2 * PIECE_LENGTH);
const units = new DataView(piece.buffer);

/** `text.charCodeAt` is looked up for every character once a function has seen more than four of V8's kinds of string. */
function codeAt(text: string, at: number): number {
  return String.prototype.charCodeAt.call(text, at);
}

function escapeOf(code: number): number {
  return code < 0x7f ? (ESCAPES[code] as number) : LETTER_U;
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
    else for (let at = 0; at < length; at += 1) bytes[start + at] = codeAt(text, at);
    this.#length = start + length;
  }

  /** Appends one ASCII character. */
  character(text: string): void {
    this.#reserve(1)[this.#length++] = codeAt(text, 0);
  }

  /** Appends a separator, and the space that Python writes after it. */
  separator(text: ',' | ':'): void {
    const bytes = this.#reserve(2);
    bytes[this.#length++] = codeAt(text, 0);
    bytes[this.#length++] = SPACE;
  }

  /** Appends a string literal. Like Python's `json.dumps`, it escapes everything but printable ASCII. */
  string(text: string): void {
    const { length } = text;
    this.character('"');
    if (length >= LONG && !needsEscape(text)) this.raw(text);
    else {
      const copied = length < LONG ? this.#copyUntilEscape(text, length) : 0;
      for (let from = copied; from < length; from += PIECE_LENGTH) this.#escape(text.slice(from, from + PIECE_LENGTH));
    }
    this.character('"');
  }

  /** Appends the characters before the first one that needs an escape, and returns their number. */
  #copyUntilEscape(text: string, length: number): number {
    const bytes = this.#reserve(length);
    const start = this.#length;
    let at = 0;
    for (; at < length; at += 1) {
      const code = codeAt(text, at);
      if (escapeOf(code) !== 0) break;
      bytes[start + at] = code;
    }
    this.#length = start + at;
    return at;
  }

  #escape(text: string): void {
    const size = piece.write(text, 'utf16le');
    const bytes = this.#reserve('\\uXXXX'.length * text.length);
    let end = this.#length;
    for (let at = 0; at < size; at += 2) {
      const code = units.getUint16(at, true);
      const escape = escapeOf(code);
      if (escape === 0) {
        bytes[end++] = code;
        continue;
      }
      bytes[end++] = BACKSLASH;
      bytes[end++] = escape;
      if (escape === LETTER_U)
        for (let shift = 12; shift >= 0; shift -= 4) bytes[end++] = HEX[(code >> shift) & 0xf] as number;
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
