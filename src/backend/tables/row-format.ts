/**
 * Interface for converting task states and groups to and from rows, and helpers shared by the Django and SQLAlchemy
 * formats.
 */
import { DecodeError } from '../../errors.ts';
import type { ResultRecord, ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import type { Row } from '../sql/driver.ts';
import type { Cells, TableLayout } from './table.ts';

export interface RowFormat {
  readonly tasks: TableLayout;
  readonly groups: TableLayout;
  /** Hint that is appended to the error message when a table is missing. */
  readonly noTableAdvice: string;
  /**
   * Converts a task state to a row. The set of columns is the same for every record.
   * @param columns - the columns that the table has
   * @throws EncodeError
   */
  taskRow(record: ResultRecord, columns: ReadonlySet<string>, serializer: string | undefined): Cells;
  /** Converts a row to a result meta. Rejects with DecodeError or ContentDisallowedError. */
  readTask(row: Row): Promise<TaskMeta>;
  /**
   * Converts a group to a row.
   * @param taskColumns - the columns of the task table. Only Celery 5.7's has `children`, which shows the format that
   * Python expects.
   */
  groupRow(groupId: string, tuple: ResultTuple, taskColumns: ReadonlySet<string>): Cells;
  readGroup(row: Row): Promise<unknown>;
}

/**
 * Truncates a string to the column's length and replaces NUL characters, so that metadata such as a task name cannot
 * make the write fail.
 */
export function fitToColumn(text: string | null | undefined, length = Infinity): string | null {
  if (text === null || text === undefined) return null;
  const cut = text.length > length ? Array.from(text).slice(0, length).join('') : text;
  return cut.replaceAll('\0', '\ufffd').toWellFormed();
}

export function stringColumn(row: Row, column: string): string | null {
  const value = row[column] ?? null;
  if (value === null || typeof value === 'string') return value;
  // MySQL returns text columns with a binary collation as Buffers.
  if (Buffer.isBuffer(value)) return value.toString();
  throw new DecodeError(`the column ${column} of a stored result is not text`);
}

/** Reads a timestamp column as an ISO 8601 string. A value without a time zone is treated as UTC. */
export function timeColumn(row: Row, column: string): string | null {
  const time = stringColumn(row, column)?.replace(' ', 'T');
  if (time === undefined) return null;
  if (/[+-]\d\d$/u.test(time)) return `${time}:00`;
  return /[+-]\d\d:\d\d$/u.test(time) ? time : `${time}+00:00`;
}
