/** Masks secrets in strings that are stored or shown: the Python `repr` of arguments and results, and error messages. */
import { cutText } from './cut-text.ts';
import { maskWebhooks } from './masked-url.ts';
import { isCredentialName, isSecretName, isSecretLabel, mayNameCredential, type SecretNames } from './secret-names.ts';
import {
  closingQuotes,
  endOfArgument,
  endOfBare,
  endOfElement,
  endOfEncoded,
  endOfHeader,
  endOfLiteral,
  endOfMessage,
  type ValueContext,
} from './value-ends.ts';

export const STARS = '********';
const FAILED_QUERY = 'Failed query: ';

/** One way to write a name and its value. */
interface Notation {
  /** Matches up to the start of the value. The one group that takes part in a match is the name. */
  readonly pattern: RegExp;
  /** A text without any of these strings cannot match, which is much faster to test than the pattern. */
  readonly signs: readonly string[];
  readonly isSecret: (name: string, secretNames: SecretNames) => boolean;
  /** Replaces `isCredentialName` in `textWithoutCredentials`. */
  readonly isCredential?: Notation['isSecret'];
  readonly endOf: (text: string, start: number, value: ValueContext) => number;
  readonly mask: string;
}

interface Rules {
  readonly isSecret: (name: string, notation: Notation) => boolean;
  /** See `ValueContext`. */
  readonly isFinal: boolean;
}

/** What follows the name of a nested form field, as in `user[password]`. The brackets can be percent-encoded. */
const SUBSCRIPTS = /(?:(?:\[|%(?:25)?5[Bb])[\w.-]{0,100}(?:\]|%(?:25)?5[Dd])){0,5}/u;
const BRACKET = /[[\]]|%(?:25)?5[BbDd]/u;

/** Joins patterns. The word `SUBSCRIPTS` in one stands for that pattern. */
const anyOf = (...patterns: RegExp[]): RegExp =>
  new RegExp(patterns.map(({ source }) => source.replace('SUBSCRIPTS', SUBSCRIPTS.source)).join('|'), 'gu');

const NOTATIONS: readonly Notation[] = [
  {
    pattern: anyOf(
      // A quoted key of a dict, of JSON inside a string, or of a Map: `'token': ...`, `'token' => ...`.
      /['"]([\p{L}\w.-][\p{L}\w. -]{0,99}SUBSCRIPTS)\\{0,2}['"](?:: ?| => )/u,
      // A keyword argument, a dataclass field or an assignment: `token='...'`, `token=Token(...)`, `token = '...'`.
      /(?<![\w.-])([\w.-]{1,100}SUBSCRIPTS)(?:=|[\t ]{1,40}=[\t ]{0,40})(?=b?\\{0,2}['"`]|[\w.]{0,100}[([{])/u,
      // An unquoted key followed by a string, list or object. Does not match `KeyError: 'a'` or `bad token: expired`.
      /(?<![\w.-])([\w.-]{1,100})(?<!Error|Exception|Warning): ?(?=\\?['"`[{])/u,
      // An unquoted key followed by any value, inside an object as Node.js prints it: `{ token: 123 }`.
      /(?<=[{,]\s{0,40})([\w.-]{1,100})(?<!Error|Exception|Warning): /u,
    ),
    signs: [':', '='],
    isSecret: isSecretName,
    endOf: endOfLiteral,
    mask: `'${STARS}'`,
  },
  {
    pattern: anyOf(
      // A pair, or neighbors in a flat list of headers: `('Cookie', '...')`.
      /['"]([\w.-]{1,100}SUBSCRIPTS)['"],\s{0,40}(?=b?['"])(?!b?['"][\w.-]{1,100}['"]:)/u,
      // A name and a value as two fields: `{'name': 'Cookie', 'value': ...}`.
      /['"]([\w.-]{1,100}SUBSCRIPTS)['"],\s{0,40}['"]?[Vv]alue['"]?: ?/u,
    ),
    signs: ["',", '",'],
    isSecret: isSecretLabel,
    endOf: endOfLiteral,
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
    // A validation error has lines such as `password: too short`.
    isCredential: (name, secretNames) =>
      /-|^(?:authorization|cookie)$/iu.test(name) && isCredentialName(name, secretNames),
    endOf: endOfHeader,
    mask: STARS,
  },
  {
    // An unquoted value, as in a query, a connection string or a configuration file: `?token=abc&page=2`,
    // `host=db password=abc`, `password = abc`. Neither `token == a` nor `token => a` assigns a value.
    pattern: anyOf(
      /(?<![\w.-])([\w.-]{1,100}SUBSCRIPTS)(?:=|[\t ]{1,40}=(?![=>])[\t ]{0,40}(?![\t ]))(?!b?\\{0,2}['"`]|[\w.]{0,100}[([{])/u,
    ),
    signs: ['='],
    isSecret: isSecretName,
    endOf: endOfBare,
    mask: STARS,
  },
  {
    // An option of a command: `--password abc1`. A plain word may be prose, as in `--password is required`.
    pattern: /(?<![\w-])(--(?!no-|ask-)[\w-]{1,100}) (?![\s<[(-]|[a-z]{1,12}(?![\w=+/@!#$%-]))/gu,
    signs: ['--'],
    isSecret: isCredentialName,
    endOf: endOfArgument,
    mask: STARS,
  },
  {
    // A parameter of a URL that is itself a parameter: `?next=%2Fa%3Ftoken%3Dabc`.
    pattern: anyOf(/(?<=^|[^\w.%-]|%(?:25|(?!25))[\dA-Fa-f]{2})([\w.-]{1,100}SUBSCRIPTS)%(?:25)?3[Dd]/u),
    signs: ['%'],
    isSecret: isSecretName,
    endOf: endOfEncoded,
    mask: STARS,
  },
  {
    // An XML element: `<password>abc</password>`, `<wsse:Password Type="text">abc</wsse:Password>`.
    pattern: /<([\w.:-]{1,100})(?: [\w:-]{1,100}=[^<>]{0,300})?(?<!\/)>/gu,
    signs: ['<'],
    isSecret: isSecretLabel,
    endOf: endOfElement,
    mask: STARS,
  },
  {
    // Drizzle's errors list the values of a statement without their names.
    pattern: /(?:\n|\\n)(params): /gu,
    signs: [FAILED_QUERY],
    isSecret: () => true,
    isCredential: () => true,
    endOf: endOfMessage,
    mask: STARS,
  },
];

/** A password can contain an unencoded `/`, unless it then reads as a port and a path or query: `https://host:8080/@ann`. */
const URL_PASSWORD =
  /(:\/\/[^\s:/@'"[]*:)(?!\d{1,5}\?[\w.%[\]-]{1,100}=)(?:[^\s/'"]+|(?!\d{1,5}[/?#,;])[^\s/@'"]{0,256}\/[^\s@'"]{0,256}(?:@[^\s/'"]{0,256})?)@/gu;
/** Secrets that are recognized without a name: a bearer token, a JSON Web Token, the key or signature in a query, a token as a URL's user, and curl's password. */
const TOKEN =
  /(?<=\bBearer )[\w.~+/=-]{16,}|\beyJ(?:(?!-eyJ)[\w-]){8,}\.eyJ[\w.-]*|(?<=[?&](?:key|sig)=)[\w%+/=-]{16,}|(?<=\bcurl .{0,500}(?:-u|--user) ['"]?[^\s:]{1,100}:)[^\s'"]+|(?<=https:\/\/)(?:gh[pousr]_\w+(?=[:@])|[\w-]{24,}(?=@))/gu;
/** The closing quote of a name in JSON, which is escaped if that JSON is inside a string. */
const JSON_QUOTE = /\\{0,2}"(?=[:,]\s*$)/u;
/** Matches the start of a text such as `task "get_token": no such user`, in which the quoted name is no key. */
const QUOTED_SUBJECT = /^(?:task|step) "[^"]*": [^'"\\[{]/u;
/** How often a text is scanned for nested values. Beyond that, all the rest is masked, which keeps the time linear. */
const MAX_SCANS = 8;
/** A string of several megabytes exhausts the stack of a pattern. This much of its text is then kept. */
const SAFE_LENGTH = 2 ** 19;
/** A parser's token, as in `Unexpected token: ","`, or the placeholder of a statement, as in `password = $1`. */
const NO_SECRET =
  /^(?:\p{P}$|(\\{0,2}['"`])[!-/:-@[-`{-~]\1(?:$|[.:;]?\s+[a-z(])|\$\d{1,3}(?:;?$|\s+(?:where|and|or|returning|limit|order)\b))/iu;

/**
 * Truncates a string to `maxLength` characters, and masks passwords in URLs, tokens, and values whose names look like
 * secrets. A truncated string ends in `...`.
 *
 * @param secretNames - the setting `celeriac_secret_names`
 */
export function maskedText(input: string, maxLength: number, secretNames: SecretNames): string {
  const rules: Rules = { isSecret: (name, notation) => notation.isSecret(name, secretNames), isFinal: false };
  if (input.length <= maxLength) return maskedStart(input, maxLength, rules);
  return `${maskedStart(input, Math.max(0, maxLength - 3), rules)}...`;
}

/** Like `maskedText`, but only for the names of credentials, and each mask ends with its secret. */
export function textWithoutCredentials(text: string, secretNames: SecretNames): string {
  if (!mayNameCredential(text, secretNames) && !['://', 'eyJ', FAILED_QUERY].some((sign) => text.includes(sign)))
    return maskWebhooks(text);
  return maskedStart(text, Infinity, {
    isSecret: (name, { isCredential = isCredentialName }) => isCredential(name, secretNames),
    isFinal: true,
  });
}

function maskedStart(input: string, maxLength: number, rules: Rules): string {
  try {
    return maskedPart(input, maxLength, rules);
  } catch {
    return `${maskedPart(input, Math.min(maxLength, SAFE_LENGTH), rules)}...`;
  }
}

function maskedPart(input: string, maxLength: number, rules: Rules): string {
  // The cut must not make a URL's secret unrecognizable.
  const longer = maskWebhooks(input.slice(0, 2 * maxLength));
  const text = cutText(longer.includes('://') ? longer.replace(URL_PASSWORD, '$1**@') : longer, maxLength);
  let masked = '';
  let done = 0;
  for (const { start, end, mask } of findSecrets(text, rules)) {
    if (start > done) masked += text.slice(done, start) + mask;
    // A value can lie inside an earlier one. Moving `done` backward would then reveal the rest of the earlier value.
    done = Math.max(done, end);
  }
  masked += text.slice(done);
  return /Bearer |eyJ|key=|sig=|curl |@/u.test(masked) ? masked.replace(TOKEN, STARS) : masked;
}

/**
 * Masks items of the `repr` of positional arguments. A text that is not a tuple or list is a custom one, and is kept.
 * @param isSecret - returns true for the index of an argument to mask
 */
export function maskedPositions(args: string, isSecret: (index: number) => boolean): string {
  if (!/^[([]/u.test(args)) return args;
  let masked = args.charAt(0);
  for (let start = 1, index = 0; ; index += 1) {
    let end = endOfLiteral(args, start, { name: '', isInString: false });
    // Only a comma or the last bracket ends an argument. A custom `repr` can have other brackets and line breaks.
    while (end < args.length - 1 && args.charAt(end) !== ',')
      end = endOfLiteral(args, end + 1, { name: '', isInString: false });
    const [item, isLast] = [args.slice(start, end), args.charAt(end) !== ','];
    masked += isSecret(index) && item.trim() !== '' ? `${item.startsWith(' ') ? ' ' : ''}'${STARS}'` : item;
    if (isLast) return masked + args.slice(end);
    [masked, start] = [`${masked},`, end + 1];
  }
}

/** Reads `card[number]` as `card`, `number` and `card_number`. */
function readingsOf(name: string): string[] {
  if (!BRACKET.test(name)) return [name];
  const parts = name.split(BRACKET).filter((part) => part !== '');
  return [...parts, parts.join('_')];
}

/** Returns the positions of the values with secret names, ordered by their start. They can overlap. */
function findSecrets(text: string, { isSecret, isFinal }: Rules): { start: number; end: number; mask: string }[] {
  const found = [];
  let closing: Uint32Array | undefined;
  let budget = MAX_SCANS * text.length;
  for (const notation of NOTATIONS) {
    const { pattern, signs, endOf } = notation;
    if (!signs.some((sign) => text.includes(sign))) continue;
    pattern.lastIndex = 0;
    for (let match = pattern.exec(text); match !== null; match = pattern.exec(text)) {
      const name = match[1] ?? match[2] ?? match[3] ?? match[4] ?? '';
      // In a `repr`, the letter of an escaped line break or tab reads as the start of the name: `\npwd=abc`.
      const isAfterEscape = text.charAt(match.index - 1) === '\\' && /^[nrt]/u.test(name);
      const names = isAfterEscape ? [name, name.slice(1)] : [name];
      if (!names.flatMap(readingsOf).some((each) => isSecret(each, notation))) continue;
      const start = pattern.lastIndex;
      if (QUOTED_SUBJECT.test(text.slice(Math.max(0, match.index - 'task '.length), start + 1))) continue;
      closing ??= closingQuotes(text);
      const limit = closing[start] || text.length;
      const isInString = limit < text.length;
      const end = budget < 0 ? text.length : endOf(text.slice(0, limit), start, { name, isInString, isFinal });
      budget -= end - start;
      // Masked JSON stays JSON, because a caller may parse the message of an error.
      const mask = notation.mask.replaceAll("'", JSON_QUOTE.exec(match[0])?.[0] ?? "'");
      const value = text.slice(start, end);
      if (value !== '' && value !== `"${STARS}"` && !NO_SECRET.test(value)) found.push({ start, end, mask });
    }
  }
  return found.sort((a, b) => a.start - b.start);
}
