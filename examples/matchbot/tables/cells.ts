/** Reads the sheets of an XLSX, PDF or CSV file. */
import { readFile } from 'node:fs/promises';
import Papa from 'papaparse';
import readExcelFile from 'read-excel-file/node';
import { FileError } from './file-error.ts';
import { readPdf } from './pdf.ts';
import type { Sheet } from './sheet.ts';
import { decodeText } from './text.ts';

/** @param columns - the titles by which the table is found in a PDF */
export async function readSheets(path: string, columns: readonly string[], codePage: string | null): Promise<Sheet[]> {
  const bytes = await readFile(path);
  // Detect the format from the first bytes, because the file name may be wrong.
  const start = bytes.toString('latin1', 0, 5);
  if (start === '%PDF-') return [await readPdf(bytes, columns)];
  if (start.startsWith('PK\x03\x04')) return readXlsx(bytes);
  if (start.startsWith('ÐÏ'))
    throw new FileError('an old or protected Excel file: save it as .xlsx, without a password');
  return [readCsv(decodeText(bytes, codePage).replace(/\r\n?/g, '\n'))];
}

async function readXlsx(bytes: Buffer): Promise<Sheet[]> {
  const sheets = await readExcelFile(bytes).catch((cause: unknown) => {
    throw new FileError('damaged, or not an Excel file: save it again as .xlsx', { cause });
  });
  return sheets.map(({ sheet, data }) => {
    const prefix = sheets.length > 1 ? `sheet "${sheet}", ` : '';
    return data.map((cells, index) => ({ place: `${prefix}row ${index + 1}`, cells }));
  });
}

function readCsv(text: string): Sheet {
  // Skip empty lines only to detect the delimiter. They still count for the row numbers.
  const { delimiter } = Papa.parse(text, { skipEmptyLines: 'greedy', preview: 1 }).meta;
  const { data, errors } = Papa.parse<string[]>(text, { delimiter });
  const quotes = errors.find(({ type }) => type === 'Quotes');
  if (quotes !== undefined) throw new FileError(`row ${(quotes.row ?? 0) + 1}: ${quotes.message}`);
  return data.map((cells, index) => ({ place: `row ${index + 1}`, cells }));
}
