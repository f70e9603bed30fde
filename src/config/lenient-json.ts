/**
 * A lenient parser for lists and dicts, used as a fallback if a string is not valid JSON. It accepts Python and
 * JavaScript literals, comments, trailing commas and curly quotes.
 */
import { secondsIn } from './env-values.ts';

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

const BLANKS = /(?:\s|#.*|\/\/.*|\/\*[\s\S]*?\*\/)*/uy;
const NUMBER = /[-+]?(?:0[xob][\da-f]+|\d[\d_]*(?:\.\d*)?(?:e[-+]?\d+)?|\.\d+)(?![\w.])/iuy;
const WORD = /[a-z_*][\w.*-]*/iuy;
const TIMEDELTA = /(?:datetime\.)?timedelta\(([^()]*)\)/uy;

/** Parses `text` leniently. Returns undefined if it is invalid or ambiguous. */
export function readWrittenData(text: string): unknown {
  // Unescape quotes that were escaped for a shell but reached us with their backslashes, as in `{\"a\": 1}`.
  const plain = /^\s*[[{]\s*\\"/u.test(text) ? text.replaceAll('\\"', '"') : text;
  try {
    return new Reader(plain).all();
  } catch {
    // This also catches the stack overflow from input that is nested too deeply.
    return undefined;
  }
}

class Reader {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  all(): unknown {
    const value = this.#value();
    if (this.#next() !== '') this.#refuse();
    return value;
  }

  #take(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text);
    if (found !== null) this.#at = pattern.lastIndex;
    return found;
  }

  /** Skips whitespace and comments, and returns the next character without consuming it. */
  #next(): string {
    this.#take(BLANKS);
    return this.#text.charAt(this.#at);
  }

  #value(): unknown {
    const sign = this.#next();
    if (sign === '[') return this.#items(']');
    if (sign === '(') return this.#tuple();
    if (sign === '{') return this.#dict();
    if (Object.hasOwn(QUOTES, sign)) return this.#string();
    const period = this.#take(TIMEDELTA);
    if (period !== null) return secondsIn(period[0]) ?? this.#refuse();
    const number = this.#take(NUMBER);
    if (number !== null) return this.#product(Number(number[0].replaceAll('_', '')));
    const word = this.#take(WORD)?.[0] ?? '';
    return Object.hasOwn(WORDS, word) ? WORDS[word] : this.#refuse();
  }

  #refuse(): never {
    throw new SyntaxError('no data');
  }

  /** Parses the rest of a multiplication such as `60 * 60`. */
  #product(first: number): number {
    let product = first;
    while (this.#next() === '*') {
      this.#at += 1;
      this.#next();
      product *= Number(this.#take(NUMBER)?.[0].replaceAll('_', '') ?? this.#refuse());
    }
    return Number.isNaN(product) ? this.#refuse() : product;
  }

  #string(): string {
    const ends = QUOTES[this.#text.charAt(this.#at)] ?? '';
    let text = '';
    for (this.#at += 1; this.#at < this.#text.length; this.#at += 1) {
      const sign = this.#text.charAt(this.#at);
      if (ends.includes(sign)) {
        this.#at += 1;
        return text;
      }
      if (sign === '\n') break;
      text += sign === '\\' ? this.#escaped() : sign;
    }
    return this.#refuse();
  }

  #escaped(): string {
    this.#at += 1;
    const sign = this.#text.charAt(this.#at);
    if (sign === 'u' || sign === 'x') {
      const digits = this.#text.slice(this.#at + 1, this.#at + (sign === 'u' ? 5 : 3));
      if (!/^(?:[\da-f]{2}){1,2}$/iu.test(digits)) return this.#refuse();
      this.#at += digits.length;
      return String.fromCharCode(parseInt(digits, 16));
    }
    return ESCAPED[sign] ?? (/["'\\/]/u.test(sign) ? sign : this.#refuse());
  }

  #items(end: string): unknown[] {
    const items: unknown[] = [];
    this.#at += 1;
    while (this.#next() !== end) {
      items.push(this.#value());
      this.#comma(end);
    }
    this.#at += 1;
    return items;
  }

  /** Parses a Python tuple. As in Python, `('json')` without a comma is just the value inside the parentheses. */
  #tuple(): unknown {
    const start = this.#at;
    const items = this.#items(')');
    const isTuple = items.length !== 1 || /,\s*\)$/u.test(this.#text.slice(start, this.#at));
    return isTuple ? items : items[0];
  }

  #dict(): unknown {
    const entries: [string, unknown][] = [];
    this.#at += 1;
    while (this.#next() !== '}') {
      const name = Object.hasOwn(QUOTES, this.#next()) ? this.#string() : this.#take(WORD)?.[0];
      if (name === undefined || this.#next() !== ':') return this.#refuse();
      this.#at += 1;
      entries.push([name, this.#value()]);
      this.#comma('}');
    }
    this.#at += 1;
    return Object.fromEntries(entries);
  }

  #comma(end: string): void {
    const sign = this.#next();
    if (sign === ',') this.#at += 1;
    else if (sign !== end) this.#refuse();
  }
}
