/** The upsert syntax shared by PostgreSQL and SQLite. */
import type { Dialect } from './driver.ts';
import { list, sql } from './statement.ts';

export const ON_CONFLICT: Pick<Dialect, 'stored' | 'given' | 'onDuplicate'> = {
  stored: (table, column) => sql`${table}.${column}`,
  given: (column) => sql`excluded.${column}`,
  onDuplicate: (key, values, when) =>
    sql`ON CONFLICT (${key}) DO UPDATE SET ${list(values.map(([name, value]) => sql`${name} = ${value}`))} WHERE ${when}`,
};
