/**
 * Parses a `.env` file with dotenv, one assignment at a time. Given the whole file, dotenv would not report what it
 * skips, and would take the line after a heading such as `Redis:` for the heading's value.
 */
import { dotenv } from '../util/packages.cjs';

export interface ParsedEnv {
  readonly variables: ReadonlyMap<string, string>;
  /** Describes each piece of text that was not used. Values are never quoted, because they may be secret. */
  readonly warnings: readonly string[];
}

/** @param text - with `\n` as its line ending */
export function parseEnvText(text: string): ParsedEnv {
  const variables = new Map<string, string>();
  const warnings: string[] = [];
  const lines = text.split('\n');
  const parse = (first: number, last: number): [string, string][] =>
    Object.entries(dotenv().parse(lines.slice(first, last + 1).join('\n')));
  for (let at = 0; at < lines.length; at += 1) {
    const [line = '', location] = [lines[at], `line ${at + 1}`];
    const [name, ownValue = ''] = parse(at, at)[0] ?? [];
    if (name === undefined) {
      if (!/^\s*(?:#|$)/u.test(line)) warnings.push(`${location} is ignored, because it is not NAME=value`);
      continue;
    }
    const written = line.replace(/^.*?[=:]/u, '');
    const quote = /^\s*(["'`])/u.exec(written)?.[1];
    if (quote === undefined) {
      if (/^(?:[^#]*[^\s#])?#/u.test(written))
        warnings.push(`${location}: the value of ${name} ends at "#"; put it in quotes to keep the rest`);
      variables.set(name, ownValue);
      continue;
    }
    const first = at;
    let value = ownValue;
    // If dotenv has kept the quote, this line does not close it.
    if (ownValue.startsWith(quote)) {
      const last = lines.findIndex((later, index) => index > at && later.replaceAll(`\\${quote}`, '').includes(quote));
      const whole = parse(at, last)[0]?.[1] ?? quote;
      if (!whole.startsWith(quote)) [value, at] = [whole, last];
    }
    const isClosed = !value.startsWith(quote);
    // Follow the shell where dotenv differs: `\"` is a quote, as in "{\"a\": 1}", and `\r` is not a carriage return, as
    // in "C:\certs\root.pem".
    if (quote === '"') value = value.replaceAll('\\"', '"').replaceAll('\r', '\\r');
    variables.set(name, value);
    if (!isClosed)
      warnings.push(`${location}: the value of ${name} has no closing quote at its end, so it includes its quotes`);
    else if (value !== shellValue([written, ...lines.slice(first + 1, at + 1)].join('\n')))
      warnings.push(`${location}: a shell would read the value of ${name} differently; ${QUOTING_ADVICE}`);
  }
  return { variables, warnings };
}

const QUOTING_ADVICE = 'write it without escapes, in single quotes, or in double quotes if it has a single quote';

/** Returns the value of one quoted string as a shell reads it, apart from expansions, or undefined for any other text. */
function shellValue(text: string): string | undefined {
  const [, single, double] = /^\s*(?:'([^']*)'|"((?:[^"\\]|\\[^])*)")\s*(?:#.*)?$/u.exec(text) ?? [];
  return single ?? double?.replace(/\\(?:(["\\$`])|\n)/gu, '$1');
}
