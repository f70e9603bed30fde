/**
 * Parses a `.env` file, with the values that dotenv and Node.js give it. `util.parseEnv` is not used, because some of
 * its versions join a line that is no assignment to the name of the next variable, and none reports what it skips.
 */

export interface ParsedEnv {
  readonly variables: ReadonlyMap<string, string>;
  /** Describes each piece of text that was not used. Values are never quoted, because they may be secret. */
  readonly warnings: readonly string[];
}

interface Value {
  readonly value: string;
  /** The number of lines that it covers. */
  readonly lines?: number;
  readonly problem?: string;
}

/** Includes the forms of sh, cmd, PowerShell and YAML. */
const ASSIGNMENT = /^\s*(?:(?:export|set)\s+|\$env:)?([^\s=#'"]+?)\s*(?:=|:\s)/iu;
const BLANK_OR_COMMENT = /^\s*(?:#|$)/u;
const QUOTED = /^(["'`])((?:(?!\1).)*)\1([^\n]*)/su;
const WITH_ESCAPED_QUOTES = /^"((?:[^"\\]|\\.)*)"[^\S\n]*(?:#|\n|$)/su;

/** @param text - with `\n` as its line ending */
export function parseEnvText(text: string): ParsedEnv {
  const variables = new Map<string, string>();
  const warnings: string[] = [];
  // Joining files leaves their byte order marks at the starts of lines, and web pages add zero-width spaces.
  const lines = text.split('\n').map((line) => line.replace(/^[\u200B\uFEFF]+/u, ''));
  for (let at = 0; at < lines.length; at += 1) {
    const line = lines[at] as string;
    if (BLANK_OR_COMMENT.test(line)) continue;
    const [start = '', name] = ASSIGNMENT.exec(line) ?? [];
    if (name === undefined) {
      warnings.push(`line ${at + 1} is ignored, because it is not NAME=value`);
      continue;
    }
    const read = readValue(line.slice(start.length), lines.slice(at + 1));
    variables.set(name, read.value);
    if (read.problem !== undefined) warnings.push(`line ${at + 1}: the value of ${name} ${read.problem}`);
    at += (read.lines ?? 1) - 1;
  }
  return { variables, warnings };
}

function readValue(rest: string, laterLines: readonly string[]): Value {
  if (!/^\s*["'`]/u.test(rest)) {
    const value = rest.replace(/#.*/su, '').trim();
    return /^(?:[^#]*[^\s#])?#/u.test(rest)
      ? { value, problem: 'ends at "#"; put it in quotes to keep the rest' }
      : { value };
  }
  const text = [rest.trimStart(), ...laterLines].join('\n');
  const [, quote, content, after = ''] = QUOTED.exec(text) ?? [];
  const unquoted = (inner: string): Value => ({
    value: quote === '"' ? inner.replaceAll('\\n', '\n') : inner,
    lines: inner.split('\n').length,
  });
  if (content !== undefined && BLANK_OR_COMMENT.test(after)) return unquoted(content);
  const escaped = WITH_ESCAPED_QUOTES.exec(text)?.[1];
  if (escaped !== undefined) return unquoted(escaped.replaceAll('\\"', '"'));
  // A quote on a later line with text behind it opens the value of another variable.
  if (content === undefined || content.includes('\n')) return { value: rest.trim(), problem: 'has no closing quote' };
  return { ...unquoted(content), problem: 'ends at its second quote, and the rest of the line is ignored' };
}
