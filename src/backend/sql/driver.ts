/** The interface that celeriac needs from a database driver, and a loader for the optional driver packages. */
import { ConfigError } from '../../errors.ts';
import { requireShared } from '../../util/system/shared-packages.ts';
import type { Name, SqlSyntax, Statement, Value } from './statement.ts';

/** A result row. Timestamps are strings, and binary columns are Buffers. */
export type Row = Readonly<Record<string, unknown>>;

export interface QueryResult {
  readonly rows: readonly Row[];
  readonly columns: readonly string[];
}

/** A database connection that runs one statement at a time. It does not keep the process alive. */
export interface Connection {
  /** Becomes false when the server closes the connection. */
  readonly isOpen: boolean;
  open(): Promise<void>;
  query(text: string, values: readonly Value[]): Promise<QueryResult>;
  /** Closes the connection immediately, which rolls back any open transaction. */
  close(): void;
}

/**
 * Classification of a database error:
 *
 * - `refused`: the database will never accept these values.
 * - `no table`, `denied`: an operator must create the table, or fix a password or permission.
 * - `transient`: a lost connection, a deadlock, a full disk or a read-only replica. A retry may succeed.
 */
export type DatabaseErrorKind = 'refused' | 'no table' | 'denied' | 'transient';

/** The SQL fragments that differ between databases. */
export interface Dialect extends SqlSyntax {
  /** Starts a write transaction. */
  readonly begin: Statement;
  /** Suffix for a SELECT that locks its rows until the transaction ends. */
  readonly forUpdate: Statement;
  /**
   * Two SQL expressions for the UPDATE part of an upsert: `stored` is the column's value in the existing row, and
   * `given` is the value that the INSERT tried to write.
   */
  stored(table: Name, column: Name): Statement;
  given(column: Name): Statement;
  /**
   * Suffix that makes an INSERT an upsert: an existing row is updated with `values` if `when` is true. If `when` reads
   * one of the updated columns, that column must come last in `values`, because MySQL evaluates `when` again for each
   * assignment.
   */
  onDuplicate(key: Name, values: readonly (readonly [Name, Statement])[], when: Statement): Statement;
  /** Returns a SELECT that yields a row if the sequence exists. */
  findSequence(sequence: Name): Statement;
  /** Returns an expression for the sequence's next value. */
  nextOf(sequence: Name): Statement;
}

export interface Driver {
  readonly dialect: Dialect;
  /** Creates a connection without opening it. */
  connection(): Connection;
  classifyError(error: unknown): DatabaseErrorKind;
}

/** Reads a property of a driver error. Returns undefined if the error is not an object. */
export function fieldOf(error: unknown, name: string): unknown {
  return typeof error === 'object' && error !== null ? (error as Record<string, unknown>)[name] : undefined;
}

/**
 * Loads a driver package, preferably the project's own copy.
 *
 * @throws ConfigError with the install command if the package is missing
 */
export function loadPackage(name: string, database: string): unknown {
  const driver = requireShared(name);
  if (driver !== undefined) return driver;
  throw new ConfigError(`results in ${database} need the package ${name}: run "npm install ${name}"`);
}

/**
 * Converts Dates to UTC strings such as `2026-01-31 12:00:00.123000`, the format that Django and SQLAlchemy use for
 * columns without a time zone.
 */
export function withNaiveTimes(values: readonly Value[]): Exclude<Value, Date>[] {
  return values.map((value) =>
    value instanceof Date ? `${value.toISOString().slice(0, -1).replace('T', ' ')}000` : value,
  );
}
