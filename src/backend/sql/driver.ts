/** The interface that celeriac needs from a database driver, and a loader for the optional driver packages. */
import { BackendError, ConfigError } from '../../errors.ts';
import { requireShared } from '../../util/system/shared-packages.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import type { Name, SqlSyntax, Statement, Value } from './statement.ts';
import { propertyOf } from '../../util/values/objects.ts';

/** A result row. Timestamps are strings, and binary columns are Buffers. */
export type Row = Readonly<Record<string, unknown>>;

export interface QueryResult {
  readonly rows: readonly Row[];
  readonly columns: readonly string[];
}

/** A database connection that runs one statement at a time. It does not keep the process alive. */
export interface Connection {
  /** Returns false once the server has closed the connection, or SQLite's file has been replaced. */
  isUsable(): boolean;
  open(): Promise<void>;
  /** Starts a write transaction. */
  begin(): Promise<void>;
  query(text: string, values: readonly Value[]): Promise<QueryResult>;
  /** Closes the connection immediately, which rolls back any open transaction. */
  close(): void;
}

/**
 * Classification of a database error:
 *
 * - `refused`: the database will never accept these values.
 * - `locked`: another transaction has locked a row for longer than the connection waits.
 * - `no table`, `denied`: an operator must create the table, or fix a password or permission.
 * - `transient`: a lost connection, a deadlock, a full disk or a read-only replica. A retry may succeed.
 */
export type DatabaseErrorKind = 'refused' | 'locked' | 'no table' | 'denied' | 'transient';

/** Wraps a driver error together with its classification. Used as the `cause` of a BackendError. */
export class DriverError extends Error {
  readonly kind: DatabaseErrorKind;

  constructor(kind: DatabaseErrorKind, cause: unknown) {
    // Fall back to the error code if there is no message. When a host name resolves to several addresses and all fail,
    // Node's connection error has a code but an empty message.
    super(String(propertyOf(cause, 'message') || propertyOf(cause, 'code')), { cause });
    this.kind = kind;
  }
}

/** Returns the kind of database error behind `error`, or null if the database did not cause it. */
export function errorKindOf(error: unknown): DatabaseErrorKind | null {
  const cause = error instanceof BackendError ? error.cause : error;
  return cause instanceof DriverError ? cause.kind : null;
}

/** A time in both forms that databases take. */
export interface Time {
  /** ISO 8601, in UTC. */
  readonly instant: string;
  /** Without a zone, such as `2026-01-31 12:00:00.123000`. */
  readonly wallClock: string;
}

/** The SQL fragments that differ between databases. */
export interface Dialect extends SqlSyntax {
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
  /** Returns an expression that stores a time as Python's driver does. */
  writeTime(time: Time): Statement;
  /** Returns an expression for a time column in ISO 8601, with an offset if the database knows it. */
  readTime(column: Name): Statement;
  /** Returns a condition that a time column is before `time`, in each form that applies to the column. */
  isBefore(column: Name, time: Time): Statement;
}

export interface Driver {
  readonly dialect: Dialect;
  /** Creates a connection without opening it. Its transactions wait about `lockWaitMs` for a locked row. */
  connection(lockWaitMs: number): Connection;
  classifyError(error: unknown): DatabaseErrorKind;
}

/**
 * Loads a driver package, preferably the project's own copy.
 *
 * @throws ConfigError with the install command if the package is missing
 */
export function loadPackage(name: string, database: string): unknown {
  const loaded = requireShared(name);
  if (loaded !== undefined) return loaded;
  throw new ConfigError(
    withCommand(`results in ${database} need the package ${name}. Install it`, `npm install ${name}`),
  );
}
