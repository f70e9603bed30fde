/** Distinguishes totals and notes from the entries of a table. */
import { looksLikeDate } from './dates.ts';

/** The text of a row's cells, by the titles of the requested columns. */
export type Texts = Record<string, string>;

const TOTAL = '(?:(?:grand|sub)[- ]?)?(?:totals?|sum)|(?:zwischen|gesamt)?summe|gesamt';
const ONLY_TOTAL = new RegExp(`^(?:${TOTAL})[ :]*$`, 'i');
const WITH_TOTAL = new RegExp(`\\b(?:${TOTAL})\\b`, 'i');

/**
 * Why a row is not an entry, or undefined if it is one.
 * @param name - the title of the column that names an entry
 * @param above - the entries above the row
 */
export function reasonToLeaveOut(row: Texts, name: string, above: readonly Texts[]): string | undefined {
  const { quantity, date } = row;
  if (Object.values(row).some((text) => ONLY_TOTAL.test(text))) return 'a total';
  if (row[name] === '') return `no ${name}`;
  if (quantity === undefined || looksLikeDate(date ?? '')) return undefined;
  if (!/^\d/.test(quantity)) return 'neither a quantity nor a date';
  // "Total November" is a total and "Total care toothpaste" is not: the numbers decide.
  const isLabelled = Object.values(row).some((text) => WITH_TOTAL.test(text));
  if (isLabelled && sumsFromBelow(above).includes(numberOf(quantity))) return 'a total';
  // Detect a total in any language: the first row without a date, if it has the sum of all rows above it.
  const isFirstUndated = above.length > 1 && above.every((entry) => (entry['date'] ?? '') !== '');
  return isFirstUndated && sumsFromBelow(above).at(-1) === numberOf(quantity) ? 'a total' : undefined;
}

/** The last quantity, the sum of the last two, and so on: a subtotal is one of these. */
function sumsFromBelow(rows: readonly Texts[]): number[] {
  let sum = 0;
  return rows.toReversed().map(({ quantity = '' }) => (sum += numberOf(quantity)));
}

/** In thousandths, so that sums are exact. Reads 1,250 and 1.250 as 1250, and 1,5 as 1.5. */
function numberOf(text: string): number {
  const number = Number.parseFloat(text.replace(/[,.'\s](?=\d{3}\b)/g, '').replace(',', '.'));
  return Math.round(number * 1000) || 0;
}
