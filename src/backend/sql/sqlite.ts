/**
 * Driver for SQLite, based on `libsql`, which uses the same file locks as Python's module. Its calls block the event
 * loop, so they never wait for a lock. A statement that finds the database locked is retried after a delay.
 */
import { statSync } from 'node:fs';
import { types } from 'node:util';
import type Libsql from 'libsql';
import { pause } from '../../util/async/sleep.ts';
import {
  fieldOf,
  loadPackage,
  type QueryResult,
  type Connection,
  type Dialect,
  type Driver,
  type Row,
  type DatabaseErrorKind,
} from './driver.ts';
import { NAIVE_TIMES } from './naive-times.ts';
import { ON_CONFLICT } from './on-conflict.ts';
import { sql, type Value } from './statement.ts';
import type { FileTarget } from './url.ts';

const DIALECT: Dialect = {
  ...ON_CONFLICT,
  ...NAIVE_TIMES,
  // Quote identifiers with backticks. If a double-quoted column does not exist, SQLite silently treats its name as a
  // string literal instead of reporting an error.
  quote: '`',
  placeholder: () => '?',
  // BEGIN IMMEDIATE locks the whole file, so no row locks are needed.
  forUpdate: sql``,
  // SQLite has no sequences.
  findSequence: () => sql`SELECT 1 WHERE 0`,
  nextOf: () => sql`NULL`,
};

const MAX_PAUSE_MS = 20;

/** @throws ConfigError if the package is missing */
export function sqliteDriver({ path }: FileTarget): Driver {
  const Database = loadPackage('libsql', 'SQLite') as typeof Libsql;
  return { dialect: DIALECT, connection: () => new SqliteConnection(Database, path), classifyError };
}

class SqliteConnection implements Connection {
  readonly #Database: typeof Libsql;
  readonly #path: string;
  #file: Libsql.Database | null = null;
  #identity: string | null = null;

  constructor(Database: typeof Libsql, path: string) {
    this.#Database = Database;
    this.#path = path;
  }

  isUsable(): boolean {
    // After the file has been replaced, an open connection still reads the old one, and in WAL mode also writes to it,
    // without any error.
    return this.#file !== null && identityOf(this.#path) === this.#identity;
  }

  async open(): Promise<void> {
    this.#identity = identityOf(this.#path);
    // Opening a missing file would create it, which would hide a mistyped path.
    if (this.#identity === null) throw new Error(`no such file: ${this.#path}`);
    this.#file = new this.#Database(this.#path);
  }

  async begin(): Promise<void> {
    await this.query('BEGIN IMMEDIATE', []);
  }

  async query(text: string, values: readonly Value[]): Promise<QueryResult> {
    if (/^(?:BEGIN|COMMIT|ROLLBACK)\b/u.test(text)) {
      await this.#whenUnlocked((file) => file.exec(text));
      return { rows: [], columns: [] };
    }
    // Prepare the statement outside the loop that retries its execution while the file is locked. SQLite regards a
    // statement that failed with SQLITE_BUSY as still running, and refuses to COMMIT until that same statement has
    // completed. Preparing a new one for each retry would leave the old one running.
    const statement = await this.#whenUnlocked((file) => file.prepare(text));
    const columns = statement.columns().map(({ name }) => name);
    const rows = await this.#whenUnlocked(() => statement.all(values) as Record<string, unknown>[]);
    return { rows: rows.map(withBuffers), columns };
  }

  close(): void {
    const file = this.#file;
    this.#file = null;
    // `close()` alone does not end a transaction: libsql keeps the file open until all prepared statements are garbage
    // collected. Roll back first, or the file would stay locked for other processes until then.
    if (file?.inTransaction === true) file.exec('ROLLBACK');
    file?.close();
  }

  async #whenUnlocked<T>(work: (file: Libsql.Database) => T): Promise<T> {
    for (let pauseMs = 1; ; pauseMs = Math.min(pauseMs * 2, MAX_PAUSE_MS)) {
      if (this.#file === null) throw new Error('the file was closed');
      try {
        return work(this.#file);
      } catch (error) {
        if (!String(fieldOf(error, 'code')).startsWith('SQLITE_BUSY')) throw error;
      }
      await pause(pauseMs);
    }
  }
}

/** Returns a value that changes when another file takes this path, or null if there is no file to open. */
function identityOf(path: string): string | null {
  try {
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    return null;
  }
}

function withBuffers(row: Record<string, unknown>): Row {
  for (const [name, value] of Object.entries(row)) if (types.isArrayBuffer(value)) row[name] = Buffer.from(value);
  return row;
}

function classifyError(error: unknown): DatabaseErrorKind {
  if (/^no such (?:table|file)/u.test(String(fieldOf(error, 'message')))) return 'no table';
  const code = String(fieldOf(error, 'code'));
  if (/^SQLITE_(?:CONSTRAINT|TOOBIG|MISMATCH)/u.test(code)) return 'refused';
  return /^SQLITE_(?:ERROR|PERM|READONLY|NOTADB|CORRUPT|AUTH)/u.test(code) ? 'denied' : 'transient';
}
