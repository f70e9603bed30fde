/** The SQL for times in MySQL and SQLite, which store a wall-clock time as it is given. */
import type { Dialect } from './driver.ts';
import { sql } from './statement.ts';

export const NAIVE_TIMES: Pick<Dialect, 'writeTime' | 'readTime' | 'isBefore'> = {
  writeTime: ({ wallClock }) => sql`${wallClock}`,
  readTime: (column) => sql`${column}`,
  isBefore: (column, { wallClock }) => sql`${column} < ${wallClock}`,
};
