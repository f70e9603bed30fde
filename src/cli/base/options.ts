/** Readers of option values; what they throw is a usage error that names the option. */
import { InvalidArgumentError, Option } from 'commander';
import { adviceOnJson, numberIn, quantityIn } from '../../config/env-values.ts';
import { readWrittenData } from '../../config/lenient-json.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';

/** `--json-object`: what a list becomes that may get more fields, such as a cursor. */
export function jsonObject(shape: string): Option {
  return new Option('--json-object', `print ${shape}`);
}

/** `--json` of commands that have {@link jsonObject}. */
export function jsonArray(): Option {
  return new Option('--json', 'print the list alone (deprecated: use --json-object)');
}

/** @param unit - what it counts, where people write that too: `200MB` */
export function wholeNumber(least: number, unit?: string): (text: string) => number {
  return (text) => {
    const value = quantityIn(text, unit) ?? numberIn(text);
    if (typeof value === 'string' || !Number.isInteger(value) || value < least)
      throw new InvalidArgumentError(`It must be a whole number from ${least}.`);
    return value;
  };
}

/** 0, also for `auto`: as many as the pool has by itself. (commander has no options that are null.) */
export function slots(text: string): number {
  return /^\s*auto\s*$/iu.test(text) ? 0 : wholeNumber(0)(text);
}

/** 0: any free one. */
export function port(text: string): number {
  const value = Number(text);
  if (!/^\d+$/u.test(text) || value > 65_535) throw new InvalidArgumentError('It must be a port, 0 to 65535.');
  return value;
}

/** Also fractions, and `10m`. */
export function seconds(text: string): number {
  const value = quantityIn(text, 'seconds') ?? numberIn(text);
  if (typeof value === 'number' && Number.isFinite(value) && value >= 0) return value;
  throw new InvalidArgumentError('It must be a number of seconds from 0.');
}

/** As Celery has them. */
export const kib = wholeNumber(1, 'KiB');

/** `a,b,c`, also given several times. */
export function list(text: string, previous: readonly string[] = []): string[] {
  return [
    ...previous,
    ...text
      .split(',')
      .map((item) => item.trim())
      .filter((item) => item !== ''),
  ];
}

/** Of a {@link list} of queues: commas separate them, and any other sign is part of a name. */
export function adviceOnQueues(names: readonly string[] = [], isKnown: (name: string) => boolean): string | undefined {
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

/** A moment in ISO 8601; one without a time zone is UTC, as Celery takes it. A year alone would be a number of something else. */
export function moment(text: string): Date {
  // Nothing else can be meant by `7:05`, or by a blank before the zone.
  const written = text
    .trim()
    .replace(/^(\S+)[T\s]+(?=\d:)/iu, '$1T0')
    .replace(/\s+(?=(?:Z|[+-]\d\d:?\d\d)$)/iu, '');
  const instant = /^\d{4}-?(?:\d\d-?\d\d|W\d\d-?\d)/u.test(written) ? parseIso8601(written) : null;
  if (instant === null)
    throw new InvalidArgumentError('It must be a moment in ISO 8601, as 2026-12-31T23:59:00+01:00.');
  return new Date(instant.epochMs);
}

/** Seconds from now, or a moment. */
export function secondsOrMoment(text: string): number | Date {
  const value = quantityIn(text, 'seconds') ?? numberIn(text);
  return typeof value === 'number' && Number.isFinite(value) ? value : moment(text);
}

/** As chmod writes it: octal with a leading 0, as Celery reads it, else decimal. */
export function umask(text: string): number {
  const written = text.trim();
  const value = /^0[0-7]*$/u.test(written) ? parseInt(written, 8) : /^[1-9]\d*$/u.test(written) ? Number(written) : NaN;
  if (!(value <= 0o777)) throw new InvalidArgumentError('It must be an octal number with a leading 0, as 022.');
  return value;
}

function json(text: string, expected: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch (error) {
    const written = readWrittenData(text);
    if (written !== undefined) return written;
    const why = error instanceof Error ? error.message : String(error);
    throw new InvalidArgumentError(`It must be ${expected}, and is no JSON: ${why}${adviceOnJson(text)}.`);
  }
}

/** `10,3` or `3,10`; `10` alone: from 1 on. Celery: celery/bin/worker.py Autoscale. */
export function range(text: string): { readonly max: number; readonly min: number } {
  const numbers = text.split(',').map((part) => part.trim());
  if (numbers.length > 2 || !numbers.every((part) => /^\d+$/u.test(part))) {
    throw new InvalidArgumentError('It must be one or two whole numbers: MAX,MIN.');
  }
  const [max = 0, min = 1] = numbers.map(Number).sort((one, other) => other - one);
  if (max < 1) throw new InvalidArgumentError('The larger of the two must be at least 1.');
  return { max, min };
}

/** A moment, or how long ago it was: `1h`. */
export function pastMoment(text: string): Date {
  return shiftedMoment(text, -1);
}

/** A moment, or how far ahead it is: `1h`. */
export function futureMoment(text: string): Date {
  return shiftedMoment(text, 1);
}

function shiftedMoment(text: string, direction: 1 | -1): Date {
  // A bare number could be a date, 20261231.
  const distance = /[a-z]\s*\d*$/iu.test(text) ? quantityIn(text, 'seconds') : undefined;
  const shifted = new Date(Date.now() + direction * (distance ?? NaN) * 1000);
  return Number.isNaN(shifted.getTime()) ? moment(text) : shifted;
}
