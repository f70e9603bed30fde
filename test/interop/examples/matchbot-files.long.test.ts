/** How the example matchbot reads the files that customers send. */
import { describe, expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { runTask } from 'celeriac/testing';
import type { Table } from '../../../examples/matchbot/tables/table.ts';
import { tempFolder } from '../../support/fixture.ts';
import { keptLog, script } from '../../support/scripts.ts';

const folder = tempFolder();
process.env['MATCHBOT_REPORTS'] = folder;

await (await script('example/packages')).installExample('matchbot', keptLog());
const { readTable } = await import('../../../examples/matchbot/tasks/read-table.ts');
const { writeReport } = await import('../../../examples/matchbot/tasks/write-report.ts');

const ofExample = createRequire(join(import.meta.dirname, '../../../examples/matchbot/package.json'));
const { readSheet } = ofExample('read-excel-file/node') as {
  readSheet: (path: string, sheet: string) => Promise<unknown[][]>;
};
const writeExcelFile = ofExample('write-excel-file/node') as (sheets: { sheet: string; data: unknown[][] }[]) => {
  toBuffer(): Promise<Buffer>;
};
const { PDFDocument } = ofExample('pdf-lib') as {
  PDFDocument: {
    create(): Promise<{
      addPage(): { drawText(text: string, at: { x: number; y: number; size: number }): void };
      save(): Promise<Uint8Array>;
    }>;
  };
};

async function read(bytes: Uint8Array | string, codePage: string | null = null): Promise<Table> {
  const path = join(folder, 'orders.csv');
  writeFileSync(path, bytes);
  return readTable.run(path, ['item', 'quantity', 'date'], codePage);
}

const csv = (...rows: string[]): string => ['Item;Quantity;Date', ...rows].join('\n');

describe('CSV variants', () => {
  const rows = [{ item: 'Bürostuhl', quantity: '2', date: '2026-11-13' }];
  const text = 'Item,Quantity,Date\r\nBürostuhl,2,2026-11-13\r\n';

  test.each([
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
    ['UTF-16, with tabs', Buffer.from(`\ufeff${text.replaceAll(',', '\t')}`, 'utf16le')],
    ['big-endian UTF-16', Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
    ['semicolons below a title', Buffer.from(`Orders\n\n${text.replaceAll(',', ';')}`)],
    ['an Excel serial date', Buffer.from(text.replace('2026-11-13', '46339'))],
    ['a day before the month', Buffer.from(text.replace('2026-11-13', '13/11/2026'))],
    ['a total row', Buffer.from(`${text},2,Total\r\n`)],
  ])('readTable reads a file with %s', async (_name, bytes) => {
    expect((await read(bytes)).rows).toEqual(rows);
  });

  test('readTable requires an explicit code page for a file that is not Unicode', async () => {
    const bytes = Buffer.from(text, 'latin1');
    await expect(read(bytes)).rejects.toThrow('orders.csv: neither UTF-8 nor UTF-16');
    expect((await read(bytes, 'windows-1252')).rows).toEqual(rows);
  });

  test.each([
    ['03/11/2026', 'one date in London and another in New York'],
    ['31.02.2026', 'there is no date "31.02.2026"'],
    ['soon', '"soon" is no date'],
  ])('the date "%s" is refused', async (date, message) => {
    await expect(read(Buffer.from(text.replace('2026-11-13', date)))).rejects.toThrow(message);
  });
});

describe('dates', () => {
  const datesOf = async (...dates: string[]): Promise<unknown[]> =>
    (await read(csv(...dates.map((date) => `pen;1;${date}`)))).rows.map(({ date }) => date);

  test.each(['3 Nov 2026', '03-NOV-26', '3rd of November, 2026', 'Nov. 3, 2026', 'Tuesday, November 3rd 2026 10:30'])(
    'readTable parses the date "%s"',
    async (date) => {
      expect(await datesOf(date)).toEqual(['2026-11-03']);
    },
  );

  test('one unambiguous date determines the order of day and month for its column', async () => {
    expect(await datesOf('02/10/2026', '', '30/10/2026')).toEqual(['2026-10-02', null, '2026-10-30']);
    expect(await datesOf('02/10/2026', '10/30/2026')).toEqual(['2026-02-10', '2026-10-30']);
  });

  test.each([
    [['30/10/2026', '10/30/2026', '02/10/2026'], 'row 4: "02/10/2026" is one date in London'],
    [['30.10.2026', '2026-10-30', '02/10/2026'], 'row 4: "02/10/2026" is one date in London'],
    [['31 Nov 2026'], 'row 2: there is no date'],
    [['3 Now 2026'], 'row 2: "3 Now 2026" is no date'],
    [['Nov 3 10:30'], 'is no date'],
  ])('readTable rejects the dates %j', async (dates, message) => {
    await expect(datesOf(...dates)).rejects.toThrow(message);
  });
});

describe('rows that are not orders', () => {
  const orders = ['pen;1,250;2026-11-03', 'ink;5;2026-11-04', ''];

  test.each([
    ['Total;1255;', 'a total'],
    ['Grand total:;;', 'a total'],
    ['TOTAL;9;2026-11-30', 'a total'],
    ['2 items;1255;Sum', 'a total'],
    ['Subtotal of Wednesday;5;', 'a total'],
    ['Yhteensä;1 255;', 'a total'],
    [';1255;', 'no item'],
    ['Thank you!;;', 'neither a quantity nor a date'],
  ])('readTable skips the row "%s"', async (row, reason) => {
    expect(await read(csv(...orders, row))).toMatchObject({
      rows: [{ item: 'pen' }, { item: 'ink' }],
      leftOut: [{ place: 'row 5', reason }],
    });
  });

  test.each(['Total care toothpaste;3;', 'Total care toothpaste;1255;2026-11-05', 'mug;5;', 'mug;;2026-11-05'])(
    'readTable keeps the row "%s" as an order',
    async (row) => {
      expect(await read(csv(...orders, row))).toMatchObject({ rows: { length: 3 }, leftOut: [] });
    },
  );

  test('the report lists the skipped rows', async () => {
    const { leftOut } = await read(csv(...orders, 'Total;1255;'));
    const { result } = await runTask(writeReport, { args: [{ rows: [], leftOut }] });
    expect(result).toMatchObject({ orders: 0, leftOut: 1 });
    expect(await readSheet(result?.path ?? '', 'Left out')).toEqual([
      ['Where', 'Text', 'Why'],
      ['row 5', 'Total | 1255', 'a total'],
    ]);
  });
});

describe('a workbook', () => {
  const titles = ['Item', 'Date', 'Quantity'];

  test('readTable reads the first sheet that has the column titles', async () => {
    const workbook = writeExcelFile([
      { sheet: 'Cover', data: [['Item'], ['Exported today']] },
      { sheet: 'November', data: [['Orders'], [], titles, ['pen', 46342, 12], ['Total', null, 12]] },
      { sheet: 'October', data: [titles, ['ink', 46311, 1]] },
    ]);
    expect(await read(await workbook.toBuffer())).toEqual({
      rows: [{ item: 'pen', quantity: '12', date: '2026-11-16' }],
      leftOut: [{ place: 'sheet "November", row 5', text: 'Total | 12', reason: 'a total' }],
    });
  });

  test('readTable rejects a damaged workbook', async () => {
    const bytes = await writeExcelFile([{ sheet: 'Orders', data: [titles] }]).toBuffer();
    await expect(read(bytes.subarray(0, 100))).rejects.toThrow('damaged, or not an Excel file');
  });
});

describe('a PDF', () => {
  type Line = [y: number, ...cells: string[]];
  const TITLES: Line = [700, 'Item', 'Quantity', 'Date'];

  async function pdf(...pages: Line[][]): Promise<Uint8Array> {
    const document = await PDFDocument.create();
    for (const lines of pages) {
      const page = document.addPage();
      for (const [y, ...cells] of lines) {
        for (const [column, text] of cells.entries()) {
          // Numbers are aligned right, and stand nearer to the next title than to their own.
          const x = /^\d+$/.test(text) ? 380 - 6 * text.length : 50 + 175 * column;
          page.drawText(text, { x, y, size: 10 });
        }
      }
    }
    return document.save();
  }

  test('readTable extracts the orders despite wrapped text, empty cells, and pages with and without column titles', async () => {
    const bytes = await pdf(
      [[760, 'Order 7'], TITLES, [680, 'chair with', '2', '3 Nov 2026'], [668, 'armrests'], [648, 'pen', '50']],
      [[760, 'Order 7', '', '30/11/2026'], TITLES, [680, 'ink', '1', '4 Nov 2026'], [40, 'Dora', '', 'Page 2']],
      [
        [700, 'mug', '6', '5 Nov 2026'],
        [688, 'lamp', '1', '5 Nov 2026'],
        [660, 'Total', '60'],
      ],
      [],
    );
    const { rows, leftOut } = await read(bytes);
    expect(rows).toEqual([
      { item: 'chair with armrests', quantity: '2', date: '2026-11-03' },
      { item: 'pen', quantity: '50', date: null },
      { item: 'ink', quantity: '1', date: '2026-11-04' },
      { item: 'mug', quantity: '6', date: '2026-11-05' },
      { item: 'lamp', quantity: '1', date: '2026-11-05' },
    ]);
    expect(leftOut.map(({ place, text }) => `${place}: ${text}`)).toEqual([
      'page 2: Order 7 30/11/2026',
      'page 2: Dora | Page 2',
      'page 3: Total | 60',
      'page 4: (a page without text, perhaps a scan)',
    ]);
  });

  test('readTable rejects a PDF that is damaged, or has no text or no column titles', async () => {
    await expect(read(await pdf([]))).rejects.toThrow('a PDF without text');
    await expect(read(await pdf([[700, 'Dear Sir']]))).rejects.toThrow('no row has the titles');
    await expect(read('%PDF-1.7\nthe rest is lost')).rejects.toThrow('a damaged or protected PDF');
  });
});
