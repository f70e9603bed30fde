/**
 * Collects JSON in a reused buffer. Joining strings allocates several times the result, and one piece that came from
 * non-ASCII text would make V8 store the whole message, and its Redis command, with two bytes per character.
 */

const KEPT_BYTES = 64 * 1024;
/** From this length on, a call into Node.js copies a string faster than a loop does. */
const LONG = 128;
const NEEDS_ESCAPE = /[^ !#-[\]-~]/;
const [QUOTE, BACKSLASH] = [0x22, 0x5c];
const HEX = Buffer.from('0123456789abcdef');
/** By character code: the letter of its short escape. */
const LETTERS = new Map(
  ['""', '\\\\', '\bb', '\ff', '\nn', '\rr', '\tt'].map((pair) => [codeAt(pair, 0), codeAt(pair, 1)]),
);

/** `text.charCodeAt` is looked up for every character once a function has seen more than four of V8's kinds of string. */
function codeAt(text: string, at: number): number {
  return String.prototype.charCodeAt.call(text, at);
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

  /** Appends a string literal. Like Python's `json.dumps`, it escapes everything but printable ASCII. */
  string(text: string): void {
    const { length } = text;
    this.#reserve(length + 2)[this.#length++] = QUOTE;
    if (length >= LONG && !NEEDS_ESCAPE.test(text)) this.raw(text);
    else for (let from = 0; from < length; from += LONG) this.#escape(text, from, Math.min(length, from + LONG));
    this.#reserve(1)[this.#length++] = QUOTE;
  }

  #escape(text: string, from: number, to: number): void {
    const bytes = this.#reserve('\\uXXXX'.length * LONG);
    let end = this.#length;
    for (let at = from; at < to; at += 1) {
      const code = codeAt(text, at);
      if (code >= 0x20 && code < 0x7f && code !== QUOTE && code !== BACKSLASH) {
        bytes[end++] = code;
        continue;
      }
      const letter = LETTERS.get(code);
      bytes[end++] = BACKSLASH;
      bytes[end++] = letter ?? codeAt('u', 0);
      if (letter === undefined)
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
