/**
 * Parses the lists and dicts that people write in variables, options and settings files: JSON, or a literal as Python
 * or JavaScript writes it, with comments, trailing commas, tuples, `60 * 60` and `timedelta(hours=1)`.
 */
import { parseDuration } from './env-values.ts';

const WORDS = new Map<string | undefined, unknown>(
  Object.entries({ true: true, True: true, false: false, False: false, null: null, None: null }),
);
const ESCAPED: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', b: '\b', f: '\f' };

const WHITESPACE = /(?:\s+|#.*|\/\/.*|\/\*[\s\S]*?\*\/)*/uy;
const STRING = /"[^"\\\n]*(?:\\.[^"\\\n]*)*"|'[^'\\\n]*(?:\\.[^'\\\n]*)*'/uy;
const ESCAPE = /\\(?:(x[\da-fA-F]{2}|u[\da-fA-F]{4}|U00(?:0[\da-fA-F]|10)[\da-fA-F]{4})|(.))/gu;
const NUMBER = String.raw`[-+]?(?:0[xob][\da-f]+|\d[\d_]*(?:\.\d*)?(?:e[-+]?\d+)?|\.\d+)(?![\w.])`;
const PRODUCT = new RegExp(String.raw`${NUMBER}(?:\s*\*\s*${NUMBER})*`, 'iuy');
const WORD = /[a-z_*][\w.*-]*/iuy;
const TIMEDELTA = /(?:datetime\.)?timedelta\([^()]*\)/uy;

/**
 * Parses `text`. An integer that a number cannot hold exactly becomes a bigint.
 *
 * @param warn - called for each key that its dict already has.
 * @throws SyntaxError with the line and column. It quotes nothing, because the text may contain a password.
 */
export function parseLenientJson(text: string, warn?: (warning: string) => void): unknown {
  return new Reader(text, warn).all();
}

/** Like `parseLenientJson`, but returns the error. */
export function tryLenientJson(text: string): unknown {
  try {
    return parseLenientJson(text);
  } catch (error) {
    return error;
  }
}

class Reader {
  readonly #text: string;
  readonly #warn: ((warning: string) => void) | undefined;
  #at = 0;

  constructor(text: string, warn?: (warning: string) => void) {
    this.#text = text;
    this.#warn = warn;
  }

  all(): unknown {
    const value = this.#value();
    return this.#peek() === '' ? value : this.#fail('the end of the text');
  }

  #fail(expected: string, at = this.#at): never {
    const lines = this.#text.slice(0, at).split('\n');
    const advice = /[“”„‘’«»]/u.test(this.#text.charAt(at)) ? '; use straight quotes' : '';
    const column = (lines.at(-1) ?? '').length + 1;
    throw new SyntaxError(`line ${lines.length}, column ${column}: expected ${expected}${advice}`);
  }

  #consume(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text)?.[0];
    this.#at += found?.length ?? 0;
    return found;
  }

  /** Skips whitespace and comments, and returns the next character without consuming it. */
  #peek(): string {
    this.#consume(WHITESPACE);
    return this.#text.charAt(this.#at);
  }

  #value(): unknown {
    const char = this.#peek();
    const start = this.#at;
    if (char === '"' || char === "'") return this.#string();
    if (char === '[') return this.#items(']', () => this.#value());
    if (char === '{') return this.#dict();
    if (char === '(') return this.#tuple();
    const period = this.#consume(TIMEDELTA);
    if (period !== undefined) return parseDuration(period) ?? this.#fail('a period such as timedelta(hours=1)', start);
    const product = this.#consume(PRODUCT);
    if (product !== undefined) return multiply(product) ?? this.#fail('a number', start);
    const word = this.#consume(WORD);
    return WORDS.has(word) ? WORDS.get(word) : this.#fail('a value, such as a number or a text in quotes', start);
  }

  #string(): string {
    const start = this.#at;
    const quoted = this.#consume(STRING) ?? this.#fail('a closing quote on this line');
    return quoted.slice(1, -1).replace(ESCAPE, (_escape, code: string | undefined, char: string, at: number) => {
      if (code !== undefined) return String.fromCodePoint(parseInt(code.slice(1), 16));
      if (`"'\\/`.includes(char)) return char;
      return ESCAPED[char] ?? this.#fail('a known escape; write a backslash twice', start + 1 + at);
    });
  }

  #items<Item>(end: string, read: () => Item): Item[] {
    const items: Item[] = [];
    this.#at += 1;
    while (this.#peek() !== end) {
      items.push(read());
      if (this.#peek() === ',') this.#at += 1;
      else if (this.#peek() !== end) this.#fail(`"," or "${end}"`);
    }
    this.#at += 1;
    return items;
  }

  /** Parses a Python tuple. As in Python, `('json')` without a comma is just the value inside the parentheses. */
  #tuple(): unknown {
    const items = this.#items(')', () => ({ value: this.#value(), hasComma: this.#peek() === ',' }));
    const [first] = items;
    return first?.hasComma === false ? first.value : items.map(({ value }) => value);
  }

  #dict(): unknown {
    const entries = new Map<string, unknown>();
    this.#items('}', () => {
      const key = /["']/u.test(this.#peek()) ? this.#string() : (this.#consume(WORD) ?? this.#fail('a key'));
      if (entries.has(key)) this.#warn?.(duplicateKey(key, this.#text.slice(0, this.#at).split('\n').length));
      if (this.#peek() !== ':') this.#fail('":"');
      this.#at += 1;
      entries.set(key, this.#value());
    });
    return Object.fromEntries(entries);
  }
}

/** Returns the warning about a key that a settings file repeats. */
export function duplicateKey(key: string, line: number): string {
  return `line ${line}: ${JSON.stringify(key)} is a duplicate key; this value is used`;
}

/** Returns the value of a number, or of a product such as `60 * 60`. Returns undefined for invalid digits, as in `0b2`. */
function multiply(product: string): number | bigint | undefined {
  const factors = product.replace(/[\s_]/gu, '').split('*');
  const value = factors.reduce((result, factor) => result * Number(factor), 1);
  if (Number.isNaN(value)) return undefined;
  const isLong = !Number.isSafeInteger(value) && factors.every((factor) => /^[-+]?\d+$|^0[xob]/iu.test(factor));
  return isLong ? factors.reduce((result, factor) => result * BigInt(factor), 1n) : value;
}
