/**
 * Masks secrets in the strings that the history stores: the Python `repr` of arguments and results, and error messages.
 */
import { cutText } from '../util/values/cut-text.ts';
import type { TaskFacts } from './record.ts';
import { isSecretKey, isSecretLabel, type SecretNames } from './secret-names.ts';

const STARS = '********';
const TEXTS = ['args', 'kwargs', 'result', 'exception', 'traceback'] as const;

/** One way to write a name and its value. */
interface Notation {
  /** Matches up to the start of the value. The one group that takes part in a match is the name. */
  readonly pattern: RegExp;
  /** A text without any of these strings cannot match, which is much faster to test than the pattern. */
  readonly signs: readonly string[];
  readonly isSecret: (name: string, secretNames: SecretNames) => boolean;
  readonly endOf: (text: string, start: number) => number;
  readonly mask: string;
}

const anyOf = (...patterns: RegExp[]): RegExp => new RegExp(patterns.map(({ source }) => source).join('|'), 'gu');

const NOTATIONS: readonly Notation[] = [
  {
    pattern: anyOf(
      // A quoted key of a dict, of JSON inside a string, or of a Map: `'token': ...`, `'token' => ...`.
      /['"]([\p{L}\w.-][\p{L}\w. -]{0,99})\\{0,2}['"](?:: ?| => )/u,
      // A keyword argument or a dataclass field: `token=...`.
      /(?<![\w.-])([\w.-]{1,100})=/u,
      // An unquoted key followed by a string, list or object. Does not match `KeyError: 'a'` or `bad token: expired`.
      /(?<![\w.-])([\w.-]{1,100})(?<!Error|Exception|Warning): ?(?=\\?['"`[{])/u,
      // An unquoted key followed by any value, inside an object as Node.js prints it: `{ token: 123 }`.
      /(?<=[{,]\s{0,40})([\w.-]{1,100})(?<!Error|Exception|Warning): /u,
    ),
    signs: [':', '='],
    isSecret: isSecretKey,
    endOf: endOfValue,
    mask: `'${STARS}'`,
  },
  {
    pattern: anyOf(
      // A pair, or neighbors in a flat list of headers: `('Cookie', '...')`.
      /['"]([\w.-]{1,100})['"], ?(?=b?['"])(?!b?['"][\w.-]{1,100}['"]:)/u,
      // A name and a value as two fields: `{'name': 'Cookie', 'value': ...}`.
      /['"]([\w.-]{1,100})['"], ?['"]?[Vv]alue['"]?: ?/u,
    ),
    signs: ["',", '",'],
    isSecret: isSecretLabel,
    endOf: endOfValue,
    mask: `'${STARS}'`,
  },
  {
    pattern: anyOf(
      // A header at the start of a line or string. In a `repr`, a line break is the two characters `\n`.
      // A name such as `InvalidToken` is the class of an error.
      /(?<=^|['"\n]|\\n)[\t ]{0,40}(?!Invalid|Expired|Missing|Bad)([\w-]{1,100}): ?(?![ '"`[{]|\\['"])/u,
      // In the middle of a line, only what is spelled like a header: `sent Cookie: a=b`, but not `bad cookie: expired`.
      /(?<= )((?:[A-Z][A-Za-z]{0,30}-){1,5}[A-Z][A-Za-z]{0,30}|Authorization|Cookie): ?(?![ '"`[{]|\\['"])/u,
    ),
    signs: [':'],
    isSecret: isSecretLabel,
    endOf: endOfHeader,
    mask: STARS,
  },
];

const URL_PASSWORD = /(:\/\/[^\s:/@'"]*:)[^\s/'"]+@/gu;
/** Secrets that are recognized without a name: a bearer token, and a JSON Web Token. */
const TOKEN = /(?<=\bBearer )[\w.~+/=-]{16,}|\beyJ[\w-]{8,}\.eyJ[\w.-]*/gu;
/** The value of a header. It can contain quotes after `=`, as in `Digest username="a", response="b"`. */
const HEADER_VALUE = /(?:=\\?"[^"\n]*"?|\\[^nr]|[^'"\\\n\r])*/uy;
/** A string of JSON that is itself inside a string, so that its quotes are escaped. */
const ESCAPED_STRING = /(\\{1,2})".*?(?<!\\)\1"/uy;

/**
 * Truncates a string to `maxLength` characters, and masks passwords in URLs, tokens, and values whose names look like
 * secrets.
 *
 * @param secretNames - the setting `celeriac_secret_names`
 */
export function maskedText(input: string, maxLength: number, secretNames: SecretNames): string {
  const text = cutText(
    input.includes('://') ? input.slice(0, 2 * maxLength).replace(URL_PASSWORD, '$1**@') : input,
    maxLength,
  );
  let masked = '';
  let done = 0;
  for (const { start, end, mask } of findSecrets(text, secretNames)) {
    if (start > done) masked += text.slice(done, start) + mask;
    // `done` is the index up to which the text has been copied or masked, so moving it backward would reveal masked
    // text. That could happen for a name inside a string (in a URL query, for example): `endOfValue` then takes the
    // closing quote for an opening one, and can stop in the middle of another secret.
    done = Math.max(done, end);
  }
  masked += text.slice(done);
  return masked.includes('Bearer ') || masked.includes('eyJ') ? masked.replace(TOKEN, STARS) : masked;
}

/** Masks the stored texts of a task again, in place, for secrets that their writer did not know. */
export function maskFacts(facts: Pick<TaskFacts, (typeof TEXTS)[number]>, secretNames: SecretNames): void {
  for (const field of TEXTS) {
    const text = facts[field];
    if (typeof text === 'string') facts[field] = maskedText(text, Infinity, secretNames);
  }
}

/** Returns the positions of the values with secret names, ordered by their start. They can overlap. */
function findSecrets(text: string, secretNames: SecretNames): { start: number; end: number; mask: string }[] {
  const found = [];
  for (const { pattern, signs, isSecret, endOf, mask } of NOTATIONS) {
    if (!signs.some((sign) => text.includes(sign))) continue;
    pattern.lastIndex = 0;
    for (let match = pattern.exec(text); match !== null; match = pattern.exec(text)) {
      const name = match[1] ?? match[2] ?? match[3] ?? match[4] ?? '';
      const start = pattern.lastIndex;
      if (isSecret(name, secretNames)) found.push({ start, end: endOf(text, start), mask });
    }
  }
  return found.sort((a, b) => a.start - b.start);
}

function endOfHeader(text: string, start: number): number {
  HEADER_VALUE.lastIndex = start;
  return start + (HEADER_VALUE.exec(text)?.[0].length ?? 0);
}

/**
 * Returns the index at which the value at `start` ends: the next comma, line break or closing bracket of its container,
 * or the end of a truncated string.
 */
function endOfValue(text: string, start: number): number {
  let depth = 0;
  let quote: string | null = null;
  ESCAPED_STRING.lastIndex = start;
  for (let at = start + (ESCAPED_STRING.exec(text)?.[0].length ?? 0); at < text.length; at += 1) {
    const character = text.charAt(at);
    if (quote !== null) {
      if (character === '\\') at += 1;
      else if (character === quote) quote = null;
    } else if ('\'"`'.includes(character)) quote = character;
    else if ('([{'.includes(character)) depth += 1;
    else if (depth === 0 && ',)]}\n'.includes(character)) return at;
    else if (')]}'.includes(character)) depth -= 1;
  }
  return text.length;
}
