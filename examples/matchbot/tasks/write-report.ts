/** Writes a spreadsheet: the matches, and on a second sheet the rows that were left out. */
import { join } from 'node:path';
import writeExcelFile, { mapObjectsToDataRows, type CellObject, type Column } from 'write-excel-file/node';
import { app, REPORTS } from '../app.ts';
import type { LeftOut, Table } from '../tables/table.ts';
import type { Match } from './match-orders.ts';

/** Matches below this score need a manual check. */
const SURE_FROM = 0.55;

/** Writes a cell as text, so that input such as `=1+1` does not become a formula. */
const text = (value: string | null | undefined): CellObject => ({ type: String, value: value ?? '' });

const COLUMNS: Column<Match>[] = [
  { header: 'Date', width: 12, cell: ({ date }) => text(date) },
  { header: 'Ordered', width: 36, cell: ({ item }) => text(item) },
  { header: 'Quantity', width: 10, cell: ({ quantity }) => text(quantity) },
  { header: 'Article', width: 36, cell: ({ article }) => text(article.name) },
  { header: 'Score', width: 8, cell: ({ article }) => ({ value: article.score, format: '0%' }) },
  { header: 'By', width: 10, cell: ({ article }) => text(article.by) },
  { header: 'Check', width: 8, cell: ({ article }) => text(article.score < SURE_FROM ? 'please' : '') },
];

const LEFT_OUT_COLUMNS: Column<LeftOut>[] = [
  { header: 'Where', width: 24, cell: ({ place }) => text(place) },
  { header: 'Text', width: 48, cell: (row) => text(row.text) },
  { header: 'Why', width: 30, cell: ({ reason }) => text(reason) },
];

const sheetOf = <Row>(sheet: string, rows: Row[], columns: Column<Row>[]) => ({
  sheet,
  data: mapObjectsToDataRows(rows, columns),
  columns,
  stickyRowsCount: 1,
});

export interface Report {
  path: string;
  orders: number;
  doubtful: number;
  leftOut: number;
}

export const writeReport = app.task(
  'app.tasks.reports.write_report',
  { bind: true },
  async (task, { rows: matches, leftOut }: Table<Match>): Promise<Report> => {
    const path = join(REPORTS, `${task.request.id}.xlsx`);
    await writeExcelFile([
      sheetOf('Orders', matches, COLUMNS),
      ...(leftOut.length > 0 ? [sheetOf('Left out', leftOut, LEFT_OUT_COLUMNS)] : []),
    ]).toFile(path);
    return {
      path,
      orders: matches.length,
      doubtful: matches.filter(({ article }) => article.score < SURE_FROM).length,
      leftOut: leftOut.length,
    };
  },
);
