/** Reads the given columns from an uploaded file. */
import { basename } from 'node:path';
import { app } from '../app.ts';
import { readSheets } from '../tables/cells.ts';
import { FileError } from '../tables/file-error.ts';
import { tableOf, type Table } from '../tables/table.ts';

export const readTable = app.task(
  'app.tasks.files.read_table',
  { throws: [FileError] }, // an expected failure, so it is not logged as an error
  async (path: string, columns: string[], codePage: string | null = null): Promise<Table> => {
    try {
      return tableOf(await readSheets(path, columns, codePage), columns);
    } catch (error) {
      throw error instanceof FileError ? new FileError(`${basename(path)}: ${error.message}`) : error;
    }
  },
);
