/** The types that the readers of all file formats return. */
import type { CellValue } from 'read-excel-file/node';

export type Cell = CellValue | null;

export interface SheetRow {
  /** Where the owner of the file finds the row, such as `row 7` or `page 2`. */
  place: string;
  cells: Cell[];
}

export type Sheet = SheetRow[];

export const textOf = (cell: Cell | undefined): string =>
  cell instanceof Date ? cell.toISOString().slice(0, 10) : String(cell ?? '').trim();

/** The index of each column in a row of titles, or undefined if a title is missing. */
export function findTitles(cells: readonly Cell[], columns: readonly string[]): number[] | undefined {
  const titles = cells.map((cell) => textOf(cell).toLowerCase());
  const indexes = columns.map((column) => titles.indexOf(column));
  return indexes.includes(-1) ? undefined : indexes;
}
