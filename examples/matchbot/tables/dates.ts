/** Converts dates, as people and spreadsheets write them, to ISO 8601. */
import { FileError } from './file-error.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
/** Excel counts days from here. */
const DAY_0 = Date.UTC(1899, 11, 30);
const MONTHS = 'january february march april may june july august september october november december'.split(' ');

const SERIAL = /^\d{5}(\.\d+)?$/;
/** 2026-11-03, 03.11.2026, 11/3/26 */
const NUMERIC = /^(\d{1,4})([-./])(\d{1,2})\2(\d{1,4})/;
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*[., ]+/i;
/** 3 Nov 2026, 03-Nov-26, 3rd of November, 2026 */
const DAY_AND_NAME =
  /^(?<day>\d\d?)(?:st|nd|rd|th)?(?: of)?[-./ ]*(?<name>[a-z]{3,})[-./, ]*(?<year>\d{4}|\d\d)(?![\d:])/i;
/** Nov 3, 2026 */
const NAME_AND_DAY = /^(?<name>[a-z]{3,})[-./ ]*(?<day>\d\d?)(?:st|nd|rd|th)?[-./, ]+(?<year>\d{4}|\d\d)(?![\d:])/i;

type Parts = readonly [year: number, month: number, day: number];
type DateOrder = 'day first' | 'month first';

export const looksLikeDate = (text: string): boolean =>
  SERIAL.test(text) || NUMERIC.test(text) || namedPartsOf(text) !== undefined;

/** Infers the order of day and month in a column. One date such as 25/11/2026 decides it, unless another conflicts. */
export function dateOrderOf(column: readonly string[]): DateOrder | undefined {
  const orders = new Set(column.flatMap((text) => evidentOrderOf(text) ?? []));
  return orders.size === 1 ? [...orders][0] : undefined;
}

export function isoDate(text: string, orderOfColumn: DateOrder | undefined): string {
  if (SERIAL.test(text)) return isoOf(new Date(DAY_0 + Number(text) * DAY_MS));
  const [year, month, day] = namedPartsOf(text) ?? numericPartsOf(text, orderOfColumn);
  const date = new Date(Date.UTC(year < 100 ? 2000 + year : year, month - 1, day));
  if (date.getUTCMonth() !== month - 1 || date.getUTCDate() !== day) throw new FileError(`there is no date "${text}"`);
  return isoOf(date);
}

const isoOf = (date: Date): string => date.toISOString().slice(0, 10);

function evidentOrderOf(text: string): DateOrder | undefined {
  const [, first = '', mark, second] = NUMERIC.exec(text) ?? [];
  // Dates with dots always begin with the day, and say nothing about dates with slashes.
  if (first.length > 2 || mark === '.') return undefined;
  if (Number(first) > 12) return 'day first';
  return Number(second) > 12 ? 'month first' : undefined;
}

function namedPartsOf(text: string): Parts | undefined {
  const date = text.replace(WEEKDAY, '');
  const { day, name, year } = (DAY_AND_NAME.exec(date) ?? NAME_AND_DAY.exec(date))?.groups ?? {};
  if (name === undefined) return undefined;
  const index = MONTHS.findIndex((month) => month.startsWith(name.toLowerCase()));
  return index === -1 ? undefined : [Number(year), index + 1, Number(day)];
}

function numericPartsOf(text: string, orderOfColumn: DateOrder | undefined): Parts {
  const [, a = '', mark, b, c] = NUMERIC.exec(text) ?? [];
  const [first, second, third] = [Number(a), Number(b), Number(c)];
  if (mark === undefined) throw new FileError(`"${text}" is no date: write it as 2026-12-31`);
  if (a.length === 4) return [first, second, third];
  const order = mark === '.' || first === second ? 'day first' : (evidentOrderOf(text) ?? orderOfColumn);
  if (order === undefined)
    throw new FileError(`"${text}" is one date in London and another in New York: write it as 2026-12-31`);
  return order === 'day first' ? [third, second, first] : [third, first, second];
}
