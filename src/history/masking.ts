/**
 * Masks secrets in the strings that the history stores: the Python `repr` of arguments and results, and error messages.
 */
import { cutText } from '../util/values/cut-text.ts';
import { isSecretName } from '../util/values/masked-url.ts';

const MASK = "'********'";

const NAME = new RegExp(
  [
    // A quoted dict key: `'token': ...`.
    /['"]([\w.-]{1,100})['"]: ?/u,
    // A keyword argument or a dataclass field: `token=...`.
    /(?<![\w.-])([\w.-]{1,100})=/u,
    // An unquoted key followed by a string, list or object. Does not match `KeyError: 'a'` or `bad token: expired`.
    /(?<![\w.-])([\w.-]{1,100})(?<!Error|Exception|Warning): ?(?=\\?['"`[{])/u,
    // An unquoted key followed by any value, inside an object as Node.js prints it: `{ token: 123 }`.
    /(?<=[{,]\s{0,40})([\w.-]{1,100})(?<!Error|Exception|Warning): /u,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gu',
);
const URL_PASSWORD = /(:\/\/[^\s:/@'"]*:)[^\s/'"]+@/gu;

/**
 * Truncates a string to `maxLength` characters, and masks passwords in URLs and values whose names look like secrets.
 */
export function maskedText(input: string, maxLength: number): string {
  const text = cutText(
    input.includes('://') ? input.slice(0, 2 * maxLength).replace(URL_PASSWORD, '$1**@') : input,
    maxLength,
  );
  if (!text.includes(':') && !text.includes('=')) return text;
  let masked = '';
  let done = 0;
  for (const { 0: match, 1: key, 2: keyword, 3: bare, 4: member, index } of text.matchAll(NAME)) {
    if (!isSecretName(key ?? keyword ?? bare ?? member ?? '')) continue;
    if (index >= done) masked += text.slice(done, index + match.length) + MASK;
    // `done` is the index up to which the text has been copied or masked, so moving it backward would reveal masked
    // text. That could happen for a name inside a string (in a URL query, for example): `endOfValue` then takes the
    // closing quote for an opening one, and can stop in the middle of another secret.
    done = Math.max(done, endOfValue(text, index + match.length));
  }
  return masked + text.slice(done);
}

/**
 * Returns the index at which the value at `start` ends: the next comma, line break or closing bracket of its container,
 * or the end of a truncated string.
 */
function endOfValue(text: string, start: number): number {
  let depth = 0;
  let quote: string | null = null;
  for (let at = start; at < text.length; at += 1) {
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
