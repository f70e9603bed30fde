/**
 * Parses the five fields of a crontab into lists of numbers. Counterpart: crontab_parser of celery/schedules.py, 5.6.3.
 */
import { ConfigError } from '../../errors.ts';

/** The valid range of each field, in the order of a cron expression. */
export const FIELDS = {
  minute: { min: 0, max: 59 },
  hour: { min: 0, max: 23 },
  day_of_month: { min: 1, max: 31 },
  month_of_year: { min: 1, max: 12 },
  day_of_week: { min: 0, max: 6 },
} as const;

export type FieldName = keyof typeof FIELDS;
export const FIELD_NAMES = Object.keys(FIELDS) as FieldName[];

/** Weekday and month names. As in Celery, any name is accepted in any field, and only its first three letters count. */
const NAMES = new Map<string, number>([
  ...['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'].map((name, day) => [name, day] as const),
  ...['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'].map(
    (name, month) => [name, month + 1] as const,
  ),
]);

/** The number that stands for `L`, the last day of the month. Differs from Celery, which has no such value. */
export const LAST_DAY = -1;

/** True if a `day_of_month` field lists the last day of the month. */
export function hasLastDay(text: string): boolean {
  return text.split(',').some((part) => part.trim().toUpperCase() === 'L');
}

/**
 * Expands a field into its numbers, in ascending order. For example, the minutes `1,10-20/5` expand to 1, 10, 15, 20.
 * @throws ConfigError that names the field and its invalid part.
 */
export function expandField(name: FieldName, text: string): readonly number[] {
  const numbers = text.split(',').flatMap((part) => expandPart(name, part.trim()));
  return [...new Set(numbers)].sort((a, b) => a - b);
}

function expandPart(name: FieldName, part: string): readonly number[] {
  if (name === 'day_of_month' && hasLastDay(part)) return [LAST_DAY];
  const match = /^(?:\*|(\w+)-(\w+))(?:\/(\w*))?$/.exec(part);
  if (match === null) return [readNumber(name, part)];
  const { min, max } = FIELDS[name];
  const [, from, to, step = '1'] = match;
  const every = /^\d+$/.test(step) ? Number(step) : 0;
  if (every === 0) throw new ConfigError(`${name}: "${part}" has no step above 0 after its "/"`);
  const first = from === undefined ? min : readNumber(name, from);
  const last = to === undefined ? max : readNumber(name, to);
  // A range such as `fri-mon` wraps around from the maximum to the minimum.
  const span = last < first ? [...numbersFrom(first, max), ...numbersFrom(min, last)] : numbersFrom(first, last);
  return span.filter((_, index) => index % every === 0);
}

function numbersFrom(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}

function readNumber(name: FieldName, text: string): number {
  const isName = /^[a-z]+$/i.test(text);
  const number = /^\d+$/.test(text) ? Number(text) : isName ? NAMES.get(text.slice(0, 3).toLowerCase()) : undefined;
  const { min, max } = FIELDS[name];
  if (number === undefined || number < min || number > max)
    throw new ConfigError(`${name}: "${text}" is not from ${min} to ${max}${hintFor(name, text)}`);
  return number;
}

/** Returns an error hint for syntax that other cron implementations accept, with the equivalent to use here. */
function hintFor(name: FieldName, text: string): string {
  const [, from, step] = /^(\d+)\/(\d+)$/.exec(text) ?? [];
  if (from !== undefined) return `; write ${from}-${FIELDS[name].max}/${step}`;
  if (name === 'day_of_month' && /^(?:l|last)$/i.test(text))
    return '; the last day of the month is "L", alone or in a list';
  if (text === '?') return '; write *';
  if (name === 'day_of_week' && text === '7') return '; Sunday is 0';
  return /[\u2010-\u2015\u2212]/u.test(text) ? '; write a range with the "-" of your keyboard' : '';
}
