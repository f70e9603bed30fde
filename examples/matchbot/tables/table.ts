/** Extracts the requested columns from a file by their titles. */
import { dateOrderOf, isoDate } from './dates.ts';
import { FileError } from './file-error.ts';
import { reasonToLeaveOut, type Texts } from './other-rows.ts';
import { findTitles, textOf, type Sheet } from './sheet.ts';

export type Row = Record<string, string | null>;

/** A row below the titles that is not an entry, such as a total. */
export interface LeftOut {
  place: string;
  text: string;
  reason: string;
}

export interface Table<Entry = Row> {
  rows: Entry[];
  leftOut: LeftOut[];
}

/** Reads the first sheet that has the titles. The first of the columns names an entry. */
export function tableOf(sheets: readonly Sheet[], columns: readonly string[]): Table {
  for (const sheet of sheets) {
    const table = tableIn(sheet, columns);
    if (table !== undefined) return table;
  }
  throw new FileError(`no row has the titles ${columns.join(', ')}`);
}

function tableIn(sheet: Sheet, columns: readonly string[]): Table | undefined {
  const entries: Texts[] = [];
  const places: string[] = [];
  const leftOut: LeftOut[] = [];
  let indexes: number[] | undefined;
  for (const { place, cells } of sheet) {
    // People put a heading above their tables, and repeat the titles on each page.
    const titles = findTitles(cells, columns);
    indexes = titles ?? indexes;
    const text = cells.map(textOf).filter(Boolean).join(' | ');
    if (titles !== undefined || indexes === undefined || text === '') continue;
    const texts = indexes.map((index) => textOf(cells[index]));
    const row = Object.fromEntries(columns.map((column, index) => [column, texts[index] ?? '']));
    const reason = reasonToLeaveOut(row, columns[0] ?? '', entries);
    if (reason === undefined) {
      entries.push(row);
      places.push(place);
    } else {
      leftOut.push({ place, text, reason });
    }
  }
  return indexes && { rows: valuesOf(entries, places), leftOut };
}

/** Empty cells become null, and dates become ISO 8601. */
function valuesOf(entries: readonly Texts[], places: readonly string[]): Row[] {
  const order = dateOrderOf(entries.map(({ date = '' }) => date));
  return entries.map((entry, index) => {
    const row = Object.fromEntries(Object.entries(entry).map(([column, text]) => [column, text || null]));
    try {
      return entry['date'] ? { ...row, date: isoDate(entry['date'], order) } : row;
    } catch (error) {
      throw error instanceof FileError ? new FileError(`${places[index] ?? ''}: ${error.message}`) : error;
    }
  });
}
