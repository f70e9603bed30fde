/**
 * Interface for converting task states and groups to and from rows, and helpers shared by the Django and SQLAlchemy
 * formats.
 */
import type { Config } from '../../config/config.ts';
import { DecodeError } from '../../errors.ts';
import type { ResultRecord, ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import type { LoadJson } from '../../protocol/serializers/json.ts';
import type { Row } from '../sql/driver.ts';
import type { Query } from '../sql/session.ts';
import type { Cells, Table, TableLayout } from './table.ts';

/** Whether results are always pickled, or encoded with the result serializer. */
export type ResultFormat = NonNullable<Config['celeriacDatabaseResultFormat']>;

export interface RowFormat {
  readonly tasks: TableLayout;
  readonly groups: TableLayout;
  /** Hint that is appended to the error message when a table is missing. */
  readonly noTableAdvice: string;
  /** Returns the format that the Python programs read. It may query the task table. */
  resultFormat(query: Query, tasks: Table): Promise<ResultFormat>;
  /**
   * Converts a task state to a row. The set of columns is the same for every record.
   * @throws EncodeError
   */
  taskRow(record: ResultRecord, format: ResultFormat, serializer: string | undefined): Cells;
  /** Converts a row to a result meta. Rejects with DecodeError or ContentDisallowedError. */
  readTask(row: Row, loadJson?: LoadJson): Promise<TaskMeta>;
  groupRow(groupId: string, tuple: ResultTuple, format: ResultFormat): Cells;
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

/** Builds a result meta from the columns that both formats have, and the decoded values of the others. */
export function metaOfRow(row: Row, result: unknown, children: unknown, extra: TaskMeta['extra']): TaskMeta {
  return {
    taskId: stringColumn(row, 'task_id'),
    status: stringColumn(row, 'status') ?? '',
    result,
    traceback: stringColumn(row, 'traceback'),
    children: Array.isArray(children) ? (children as unknown[]) : null,
    dateDone: stringColumn(row, 'date_done'),
    groupId: null,
    parentId: null,
    extra,
  };
}

export function stringColumn(row: Row, column: string): string | null {
  const value = row[column] ?? null;
  if (value === null || typeof value === 'string') return value;
  // MySQL returns text columns with a binary collation as Buffers.
  if (Buffer.isBuffer(value)) return value.toString();
  throw new DecodeError(`the column ${column} of a stored result is not text`);
}
