/**
 * Finds where a value ends in a `repr` or an error message, so that masking removes the value and nothing after it.
 * Each function takes the index at which the value starts. Where the syntax is ambiguous, it returns the later end,
 * unless the context `isFinal`. None may read far beyond the end that it returns, or masking takes quadratic time.
 */

/** The start of another `name=value` pair in a query, a connection string or a log line. */
const NEXT_PAIR = /[&;, ] ?[\w.%[\]-]{1,100}(?:=(?!=)| = )/uy;
/** What follows an unquoted value: a comma, a line break, or the quote or bracket that closes its container. */
const AFTER_BARE = /, |[\r\n]|\\[nr]|\\{0,3}['"](?=[,)\]}]|$)|[)\]}](?!\w)/uy;
/** Whitespace also ends a value in a URL or a command line, because it would be encoded or quoted there. */
const AFTER_WORD = /\\{0,3}['"]?\s/uy;
/** The value of a header. It can contain quotes after `=`, as in `Digest username="a", response="b"`. */
const HEADER_VALUE = /(?:=\\?"[^"\n]*"?|\\[^nr]|[^'"\\\n\r])*/uy;
/** The value of a parameter in a URL that is itself a parameter, and so is percent-encoded once or twice. */
const ENCODED_VALUE = /(?<=%253D)(?:(?!%(?:25)?26)[^\s&'"\\])*|(?:(?!%26)[^\s&'"\\])*/iuy;
/** A string that is itself inside a string, so that its quotes are escaped. */
const ESCAPED_STRING = /(\\{1,2}['"]).*?(?<!\\)\1/uy;
/** A string where a `repr` can have one. It also matches an unclosed string, so that no text is scanned twice. */
const STRING = /(?<=(?:^|[([{=]|[,:] )b?)(['"])(?:\\.|(?!\1)[^\\\n])*(\1(?=,[ )]|: |[)\]}]|$))?/gu;
/** An escape sequence of a string inside a string, whose backslashes are escaped once more. */
const DOUBLED_ESCAPE = /\\\\\\?./uy;
/** A quote after `=` that closes a string instead of opening one, as in `{"url": "/a?token=", "page": 7}`. */
const END_OF_JSON_STRING = /(?<==)"(?:, ?"|[\]}]{1,9}$)/uy;
/** The word before the credentials, as in `Bearer abc`. */
const SCHEME = /(?:basic|bearer|digest|token|api-?key|key|negotiate|ntlm|oauth) +/iuy;
const ANY_SCHEME = /[A-Za-z][\w-]{0,19} +/uy;
/** A header's first word, with its further parameters or cookies: `user="a b", response="c"`, `a=1; b=2`. */
const HEADER_WORD = /(?:=\\?"[^"\n]*"?|\\"[^"\n]{0,500}"|[,;] +(?=[\w.%-]{1,100}=)|\\[^nr\s]|[^\s'"\\])*/uy;
/** Two plain words, as in `Authorization: declined by issuer`. */
const PROSE = /[A-Za-z][a-z]{0,15},? (?:[a-z]{1,12}(?![\w=+/-])|\()/uy;
/** A space after a string or a container. A brace may still belong to the value, as in `[Object: null prototype] {`. */
const AFTER_LITERAL = /(?<=['"`\]}])[.:;]?\s(?!\{)/uy;
const MAX_ELEMENT_LENGTH = 4096;

export interface ValueContext {
  readonly name: string;
  /** True if the value is inside a string. The text then ends where that string does. */
  readonly isInString: boolean;
  /**
   * True if the mask cannot be lifted. The value then ends with its first word, because an error's diagnosis may
   * follow.
   */
  readonly isFinal?: boolean;
}

function matchAt(pattern: RegExp, text: string, at: number): string | undefined {
  pattern.lastIndex = at;
  return pattern.exec(text)?.[0];
}

/**
 * Returns, for each index of the text, the index of the quote that closes the string around it, or 0 if there is none.
 * A value inside a string ends there at the latest.
 */
export function closingQuotes(text: string): Uint32Array {
  const closing = new Uint32Array(text.length + 1);
  for (const { index, 0: string, 2: quote } of text.matchAll(STRING))
    if (quote !== undefined) closing.fill(index + string.length - 1, index + 1, index + string.length);
  return closing;
}

export function endOfHeader(text: string, start: number, { name, isFinal }: ValueContext): number {
  if (isFinal !== true) return start + (matchAt(HEADER_VALUE, text, start)?.length ?? 0);
  let scheme = matchAt(SCHEME, text, start);
  // These two names are also ordinary words, and any word can be the scheme of an authorization.
  if (scheme === undefined && /(?:authorization|^cookie)$/iu.test(name)) {
    if (matchAt(PROSE, text, start) !== undefined) return start;
    scheme = matchAt(ANY_SCHEME, text, start);
  }
  const at = start + (scheme?.length ?? 0);
  return at + (matchAt(HEADER_WORD, text, at)?.length ?? 0);
}

/** Returns the end of an error's message, which is followed by the frames of its stack. */
export function endOfMessage(text: string, start: number): number {
  const length = text.slice(start).search(/(?:\n|\\{1,2}n) {4,20}at /u);
  return length < 0 ? text.length : start + length;
}

export function endOfEncoded(text: string, start: number): number {
  return start + (matchAt(ENCODED_VALUE, text, start)?.length ?? 0);
}

/** Returns the end of the unquoted value in `name=value`. */
export function endOfBare(text: string, start: number, { name, isFinal = false }: ValueContext): number {
  const before = text.charAt(start - name.length - 2);
  // A connection string can have a space in a value: `Server=db;Password=two words;`.
  const isWord = name.startsWith('--') || /[?&]/u.test(before) || (isFinal && before !== ';');
  const ends = isWord ? [NEXT_PAIR, AFTER_BARE, AFTER_WORD] : [NEXT_PAIR, AFTER_BARE];
  let at = start + (matchAt(SCHEME, text, start)?.length ?? 0);
  while (at < text.length && ends.every((end) => matchAt(end, text, at) === undefined))
    at += text.startsWith('\\\\', at) || text.startsWith("\\'", at) ? 2 : 1;
  return at;
}

/** Returns the end of a command's argument. */
export function endOfArgument(text: string, start: number, value: ValueContext): number {
  const isQuoted = /^\\{0,2}['"]/u.test(text.slice(start, start + 3));
  return (isQuoted ? endOfLiteral : endOfBare)(text, start, { ...value, isFinal: true });
}

/** Returns the end of the content of an XML element. */
export function endOfElement(text: string, start: number, { name }: ValueContext): number {
  const length = text.slice(start, start + MAX_ELEMENT_LENGTH).indexOf(`</${name}`);
  if (length >= 0) return start + length;
  // Either the text was truncated, or this is no element, as in `usage: login <password> [host]`.
  return /[\s,)\]}'"]/u.test(text.charAt(start)) ? start : text.length;
}

/**
 * Returns the end of a literal, such as a string, a number or a list: the next comma, line break, pair or closing
 * bracket of its container, or the end of a truncated string.
 */
export function endOfLiteral(text: string, start: number, { isInString, isFinal = false }: ValueContext): number {
  if (matchAt(END_OF_JSON_STRING, text, start) !== undefined) return start;
  let depth = 0;
  let quote: string | null = null;
  for (let at = start + (matchAt(ESCAPED_STRING, text, start)?.length ?? 0); at < text.length; at += 1) {
    const character = text.charAt(at);
    if (quote !== null) {
      if (character === '\\') at += ((isInString ? matchAt(DOUBLED_ESCAPE, text, at) : undefined)?.length ?? 2) - 1;
      else if (character === quote) quote = null;
    } else if (isFinal && depth === 0 && at > start && matchAt(AFTER_LITERAL, text, at) !== undefined) return at;
    else if ('\'"`'.includes(character)) quote = character;
    else if ('([{'.includes(character)) depth += 1;
    else if (depth === 0 && ',)]}\n'.includes(character)) return at;
    else if (')]}'.includes(character)) depth -= 1;
    else if (depth === 0 && /['"]/u.test(text.charAt(at - 1)) && matchAt(NEXT_PAIR, text, at) !== undefined) return at;
  }
  return text.length;
}
