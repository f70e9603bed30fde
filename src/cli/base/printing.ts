/** How commands print: on the standard output, values as Python's str() shows them, since Celery's commands do. */
import { printableLines } from '../../log/celery-log-lines.ts';
import { pyStr } from '../../protocol/exceptions.ts';
import { jsonText as plainJson } from '../../util/values/json-text.ts';

/** Whatever is in the text, the terminal shows it and obeys none of it. */
export function print(text: string): void {
  printStyled(printableLines(text));
}

/** Beside the output, for people. */
export function warn(text: string): void {
  process.stderr.write(`${printableLines(text)}\n`);
}

/** For text with colours of ours, in which all that comes from others was made printable before. */
export function printStyled(text: string): void {
  process.stdout.write(`${text}\n`);
}

export function printJson(value: unknown): void {
  print(jsonText(value));
}

/** JSON has the first 32 control characters escaped only; terminals obey the others too. */
export function jsonText(value: unknown): string {
  return plainJson(value).replace(/[^ -~\xa0-\uffff]/g, (char) => `\\u00${char.charCodeAt(0).toString(16)}`);
}

/** click prints None as an empty line. What is no terminal gets a text as it is. */
export function printValue(value: unknown): void {
  const text = value === null || value === undefined ? '' : pyStr([value]);
  if (process.stdout.isTTY) print(text);
  else printStyled(text);
}

/** `1 message`, `2 messages`. Celery: utils/text.py pluralize. */
export function pluralize(count: number, noun: string): string {
  return count === 1 ? noun : `${noun}s`;
}
