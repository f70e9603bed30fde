/**
 * A lenient parser for lists and dicts, used as a fallback if a string is not valid JSON. It accepts Python and
 * JavaScript literals, comments, trailing commas and curly quotes.
 */
import { parseDuration } from './env-values.ts';

/** Maps each opening quote to the quotes that can close it. */
const QUOTES: Readonly<Record<string, string>> = {
  '"': '"',
  "'": "'",
  '“': '”“',
  '”': '”',
  '„': '“”',
  '‘': '’',
  '«': '»',
};

const WORDS: Readonly<Record<string, unknown>> = {
  true: true,
  True: true,
  false: false,
  False: false,
  null: null,
  None: null,
};

const ESCAPED: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', b: '\b', f: '\f' };

const WHITESPACE = /(?:\s|#.*|\/\/.*|\/\*[\s\S]*?\*\/)*/uy;
const NUMBER = /[-+]?(?:0[xob][\da-f]+|\d[\d_]*(?:\.\d*)?(?:e[-+]?\d+)?|\.\d+)(?![\w.])/iuy;
const WORD = /[a-z_*][\w.*-]*/iuy;
const TIMEDELTA = /(?:datetime\.)?timedelta\(([^()]*)\)/uy;

/** Receives a key that its dict already has, and the key's offset in the text. */
type OnDuplicate = (name: string, at: number) => void;

/** Parses `text` leniently. Returns undefined if it is invalid or ambiguous. */
export function parseLenientJson(text: string, onDuplicate?: OnDuplicate): unknown {
  // If the text starts like `{\"a\": 1}`, its quotes were escaped for a shell, but no shell removed the backslashes.
  // Remove them here.
  const plain = /^\s*[[{]\s*\\"/u.test(text) ? text.replaceAll('\\"', '"') : text;
  try {
    return new Reader(plain, onDuplicate).all();
  } catch {
    // The text is invalid. Or it is nested so deeply that the recursive parser overflowed the stack, which is treated
    // the same way.
    return undefined;
  }
}

class Reader {
  readonly #text: string;
  readonly #onDuplicate: OnDuplicate | undefined;
  #position = 0;

  constructor(text: string, onDuplicate?: OnDuplicate) {
    this.#onDuplicate = onDuplicate;
    this.#text = text;
  }

  all(): unknown {
    const value = this.#value();
    if (this.#peek() !== '') this.#fail();
    return value;
  }

  #consume(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#position;
    const found = pattern.exec(this.#text);
    if (found !== null) this.#position = pattern.lastIndex;
    return found;
  }

  /** Skips whitespace and comments, and returns the next character without consuming it. */
  #peek(): string {
    this.#consume(WHITESPACE);
    return this.#text.charAt(this.#position);
  }

  #value(): unknown {
    const char = this.#peek();
    if (char === '[') return this.#items(']');
    if (char === '(') return this.#tuple();
    if (char === '{') return this.#dict();
    if (Object.hasOwn(QUOTES, char)) return this.#string();
    const period = this.#consume(TIMEDELTA);
    if (period !== null) return parseDuration(period[0]) ?? this.#fail();
    const number = this.#consume(NUMBER);
    if (number !== null) return this.#product(Number(number[0].replaceAll('_', '')));
    const word = this.#consume(WORD)?.[0] ?? '';
    return Object.hasOwn(WORDS, word) ? WORDS[word] : this.#fail();
  }

  #fail(): never {
    throw new SyntaxError('no data');
  }

  /** Parses the rest of a multiplication such as `60 * 60`. */
  #product(first: number): number {
    let product = first;
    while (this.#peek() === '*') {
      this.#position += 1;
      this.#peek();
      product *= Number(this.#consume(NUMBER)?.[0].replaceAll('_', '') ?? this.#fail());
    }
    return Number.isNaN(product) ? this.#fail() : product;
  }

  #string(): string {
    const ends = QUOTES[this.#text.charAt(this.#position)] ?? '';
    let text = '';
    for (this.#position += 1; this.#position < this.#text.length; this.#position += 1) {
      const char = this.#text.charAt(this.#position);
      if (ends.includes(char)) {
        this.#position += 1;
        return text;
      }
      if (char === '\n') break;
      text += char === '\\' ? this.#escaped() : char;
    }
    return this.#fail();
  }

  #escaped(): string {
    this.#position += 1;
    const char = this.#text.charAt(this.#position);
    if (char === 'u' || char === 'x') {
      const digits = this.#text.slice(this.#position + 1, this.#position + (char === 'u' ? 5 : 3));
      if (!/^(?:[\da-f]{2}){1,2}$/iu.test(digits)) return this.#fail();
      this.#position += digits.length;
      return String.fromCharCode(parseInt(digits, 16));
    }
    return ESCAPED[char] ?? (/["'\\/]/u.test(char) ? char : this.#fail());
  }

  #items(end: string): unknown[] {
    const items: unknown[] = [];
    this.#position += 1;
    while (this.#peek() !== end) {
      items.push(this.#value());
      this.#comma(end);
    }
    this.#position += 1;
    return items;
  }

  /** Parses a Python tuple. As in Python, `('json')` without a comma is just the value inside the parentheses. */
  #tuple(): unknown {
    const start = this.#position;
    const items = this.#items(')');
    const isTuple = items.length !== 1 || /,\s*\)$/u.test(this.#text.slice(start, this.#position));
    return isTuple ? items : items[0];
  }

  #dict(): unknown {
    const entries = new Map<string, unknown>();
    this.#position += 1;
    while (this.#peek() !== '}') {
      const name = Object.hasOwn(QUOTES, this.#peek()) ? this.#string() : this.#consume(WORD)?.[0];
      if (name === undefined || this.#peek() !== ':') return this.#fail();
      this.#position += 1;
      if (entries.has(name)) this.#onDuplicate?.(name, this.#position);
      entries.set(name, this.#value());
      this.#comma('}');
    }
    this.#position += 1;
    return Object.fromEntries(entries);
  }

  #comma(end: string): void {
    const char = this.#peek();
    if (char === ',') this.#position += 1;
    else if (char !== end) this.#fail();
  }
}
