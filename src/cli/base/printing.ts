/**
 * Output helpers for the commands. Values are formatted like Python's `str()`, to match the output of Celery's
 * commands.
 */
import { printableLines } from '../../log/celery-log-lines.ts';
import { pyStr } from '../../protocol/exceptions.ts';
import { jsonText as plainJson } from '../../util/values/json-text.ts';

export interface JsonFlag {
  readonly json?: boolean;
}

/** Prints to stdout. Control characters are escaped, so that the terminal does not interpret them. */
export function print(text: string): void {
  printStyled(printableLines(text));
}

/** Prints a human-readable message to stderr, separate from the command's output. */
export function warn(text: string): void {
  process.stderr.write(`${printableLines(text)}\n`);
}

/** Prints to stdout without escaping, so that color codes work. The caller must escape any untrusted parts first. */
export function printStyled(text: string): void {
  process.stdout.write(`${text}\n`);
}

export function printJson(value: unknown): void {
  print(printableJson(value));
}

/**
 * Serializes a value as JSON with all control characters escaped. JSON itself escapes only U+0000 to U+001F, but
 * terminals also interpret U+007F to U+009F.
 */
export function printableJson(value: unknown): string {
  return plainJson(value).replace(/[^ -~\xa0-\uffff]/g, (char) => `\\u00${char.charCodeAt(0).toString(16)}`);
}

/**
 * Prints a value like Python's `str()`. Null prints an empty line, as `None` does in click. Control characters are
 * escaped only if stdout is a terminal.
 */
export function printValue(value: unknown): void {
  const text = value === null || value === undefined ? '' : pyStr([value]);
  if (process.stdout.isTTY) print(text);
  else printStyled(text);
}
