/** Parsers for option values. commander reports the errors they throw as usage errors that name the option. */
import { InvalidArgumentError } from 'commander';
import { parseNumber, parseQuantity } from '../../config/env-values.ts';
import { parseLenientJson } from '../../config/lenient-json.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { usableCpus } from '../../util/system/cpus.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';

const EMPTY_FILTER = 'It is empty. Give it a value, or omit it.';

/**
 * Returns a parser for integers with a lower bound.
 *
 * @param unit - the unit of the result. If given, the input may include a unit too, as in `200MB`.
 */
export function wholeNumber(min: number, unit?: string): (text: string) => number {
  return (text) => {
    const value = parseQuantity(text, unit) ?? parseNumber(text);
    if (typeof value === 'string' || !Number.isInteger(value) || value < min)
      throw new InvalidArgumentError(`It must be a whole number from ${min}.`);
    return value;
  };
}

/** Parses `bulk=8,mail=2`. A repeated option adds to the earlier ones. */
export function numbersByName(text: string, earlier?: Record<string, number>): Record<string, number> {
  const entries = text.split(',').map((pair) => {
    const [, name, number] = /^(.+)=(.*)$/u.exec(pair.trim()) ?? [];
    if (name === undefined) throw new InvalidArgumentError('It must be a name and a number, such as bulk=8.');
    return [name.trim(), wholeNumber(1)(number ?? '')] as const;
  });
  return { ...earlier, ...Object.fromEntries(entries) };
}

/**
 * Parses a concurrency value. Both `0` and `auto` return 0, which selects the pool's default. 0 is used instead of null
 * because commander does not support null as an option value.
 */
export function slots(text: string): number {
  if (/^\s*cores\s*$/iu.test(text)) return usableCpus();
  return /^\s*auto\s*$/iu.test(text) ? 0 : wholeNumber(0)(text);
}

/** Parses a TCP port. 0 means any free port. */
export function port(text: string): number {
  const value = Number(text);
  if (!/^\d+$/u.test(text) || value > 65_535) throw new InvalidArgumentError('It must be a port, 0 to 65535.');
  return value;
}

/** Parses a duration in seconds. Accepts fractions, and values with a unit such as `10m`. */
export function seconds(text: string): number {
  const value = parseQuantity(text, 'seconds') ?? parseNumber(text);
  if (typeof value === 'number' && Number.isFinite(value) && value >= 0) return value;
  throw new InvalidArgumentError('It must be a number of seconds from 0.');
}

/** Parses a memory size in KiB, the unit that Celery uses. */
export const kib = wholeNumber(1, 'KiB');

/** Parses a comma-separated list such as `a,b,c`. If the option is repeated, the lists are concatenated. */
export function list(text: string, previous: readonly string[] = []): string[] {
  return [
    ...previous,
    ...text
      .split(',')
      .map((item) => item.trim())
      .filter((item) => item !== ''),
  ];
}

/** Parses a {@link list} that narrows a command. An empty one, as from an unset shell variable, must not mean "all". */
export function filterList(text: string, previous?: readonly string[]): string[] {
  if (list(text).length === 0) throw new InvalidArgumentError(EMPTY_FILTER);
  return list(text, previous);
}

/** Parses a filter that takes one value. It must not be empty, and a second one must not replace the first. */
export function filterText(text: string, previous?: unknown): string {
  if (text.trim() === '') throw new InvalidArgumentError(EMPTY_FILTER);
  if (previous !== undefined) throw new InvalidArgumentError('It takes one value, and was given twice.');
  return text.trim();
}

/** Returns a parser like {@link filterText} for a value that is parsed further. */
export function filterOf<T>(parse: (text: string) => T): (text: string, previous?: unknown) => T {
  return (text, previous) => parse(filterText(text, previous));
}

/**
 * Returns a warning if an unknown queue name contains whitespace, `;` or `|`. Only commas separate a {@link list}, so
 * such a name is probably a mistyped list of queues.
 */
export function queueListWarning(
  names: readonly string[] = [],
  isKnown: (name: string) => boolean,
): string | undefined {
  const name = names.find((each) => /[\s;|]/u.test(each) && !isKnown(each));
  return name && `-Q: "${name}" is one queue; to name several, put commas between them`;
}

export function oneOf<T extends string>(
  values: readonly T[],
  aliases: Readonly<Record<string, T>> = {},
): (text: string) => T {
  return (text) => {
    const value = aliases[text.toLowerCase()] ?? values.find((candidate) => candidate === text.toLowerCase());
    if (value === undefined) throw new InvalidArgumentError(`It must be one of ${values.join(', ')}.`);
    return value;
  };
}

export function jsonValue(text: string): unknown {
  return json(text, `JSON, as true, 5 or '"text"'`);
}

export function jsonList(text: string): unknown[] {
  const expected = "a JSON list, as '[1, 2]'";
  const value = json(text, expected);
  if (!Array.isArray(value)) throw new InvalidArgumentError(`It must be ${expected}.`);
  return value;
}

export function jsonDict(text: string): Record<string, unknown> {
  const expected = `a JSON object, as '{"x": 1}'`;
  const value = json(text, expected);
  if (!isObjectNotArray(value)) throw new InvalidArgumentError(`It must be ${expected}.`);
  return value;
}

/**
 * Parses an ISO 8601 date and time. As in Celery, a value without a time zone is UTC. A year alone is rejected, because
 * such a number probably means something else.
 */
export function dateTime(text: string): Date {
  // Rewrite two common variants to strict ISO 8601 before parsing: pad a one-digit hour (`7:05`), and remove a space
  // before the time zone (`12:00 +01:00`).
  const written = text
    .trim()
    .replace(/^(\S+)[T\s]+(?=\d:)/iu, '$1T0')
    .replace(/\s+(?=(?:Z|[+-]\d\d:?\d\d)$)/iu, '');
  const instant = /^\d{4}-?(?:\d\d-?\d\d|W\d\d-?\d)/u.test(written) ? parseIso8601(written) : null;
  if (instant === null)
    throw new InvalidArgumentError('It must be an ISO 8601 date and time, such as 2026-12-31T23:59:00+01:00.');
  return new Date(instant.epochMs);
}

/** Parses either a number of seconds from now, or an ISO 8601 date and time. */
export function secondsOrDateTime(text: string): number | Date {
  const value = parseQuantity(text, 'seconds') ?? parseNumber(text);
  return typeof value === 'number' && Number.isFinite(value) ? value : dateTime(text);
}

/** Parses a umask. As in Celery, a value with a leading 0 is octal, and any other value is decimal. */
export function umask(text: string): number {
  const written = text.trim();
  const value = /^0[0-7]*$/u.test(written) ? parseInt(written, 8) : /^[1-9]\d*$/u.test(written) ? Number(written) : NaN;
  if (!(value <= 0o777)) throw new InvalidArgumentError('It must be an octal number with a leading 0, as 022.');
  return value;
}

function json(text: string, expected: string): unknown {
  try {
    return parseLenientJson(text);
  } catch (error) {
    throw new InvalidArgumentError(`It must be ${expected}, but is not valid JSON: ${errorMessage(error)}.`);
  }
}

/**
 * Parses the `--autoscale` range, in either order: `10,3` or `3,10`. A single number is the maximum, with a minimum of
 * 1. Celery: Autoscale in celery/bin/worker.py.
 */
export function range(text: string): { readonly max: number; readonly min: number } {
  const numbers = text.split(',').map((part) => part.trim());
  if (numbers.length > 2 || !numbers.every((part) => /^\d+$/u.test(part))) {
    throw new InvalidArgumentError('It must be one or two whole numbers: MAX,MIN.');
  }
  const [max = 0, min = 1] = numbers.map(Number).sort((one, other) => other - one);
  if (max < 1) throw new InvalidArgumentError('The larger of the two must be at least 1.');
  return { max, min };
}

/** Parses an ISO 8601 date and time, or a duration before now, such as `1h`. */
export function pastDateTime(text: string): Date {
  return relativeDateTime(text, -1);
}

/** Parses an ISO 8601 date and time, or a duration from now, such as `1h`. */
export function futureDateTime(text: string): Date {
  return relativeDateTime(text, 1);
}

function relativeDateTime(text: string, direction: 1 | -1): Date {
  // Treat the text as a duration only if it has a unit, as in `1h`. A bare number such as 20261231 is parsed as a date.
  const distance = /[a-z]\s*\d*$/iu.test(text) ? parseQuantity(text, 'seconds') : undefined;
  const shifted = new Date(Date.now() + direction * (distance ?? NaN) * 1000);
  return Number.isNaN(shifted.getTime()) ? dateTime(text) : shifted;
}
