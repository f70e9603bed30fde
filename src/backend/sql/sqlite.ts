/**
 * Driver for SQLite, based on `node:sqlite`, which uses the same file locks as Python's module. Its calls block the
 * event loop (sqlite-host.ts), so they never wait for a lock. A statement that finds the database locked is retried
 * after a delay.
 */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { types } from 'node:util';
import { pause } from '../../util/async/sleep.ts';
import type { QueryResult, Connection, Dialect, Driver, Row, DatabaseErrorKind } from './driver.ts';
import { NAIVE_TIMES } from './naive-times.ts';
import { ON_CONFLICT } from './on-conflict.ts';
import { SqliteHost, type HostedFile } from './sqlite-host.ts';
import { sql, type Value } from './statement.ts';
import type { FileTarget } from './url.ts';
import { propertyOf } from '../../util/values/objects.ts';
import { tryOr } from '../../util/values/try-or.ts';

const DIALECT: Dialect = {
  ...ON_CONFLICT,
  ...NAIVE_TIMES,
  // Quote identifiers with backticks. If a double-quoted column does not exist, SQLite silently treats its name as a
  // string literal instead of reporting an error.
  quote: '`',
  placeholder: () => '?',
  // BEGIN EXCLUSIVE locks the whole file, so no row locks are needed.
  forUpdate: sql``,
  // SQLite has no sequences.
  findSequence: () => sql`SELECT 1 WHERE 0`,
  nextOf: () => sql`NULL`,
};

const MAX_PAUSE_MS = 20;

/** SQLite's primary result codes. */
const BUSY = 5;
const REFUSED = Object.values({ TOOBIG: 18, CONSTRAINT: 19, MISMATCH: 20 });
const DENIED = Object.values({ ERROR: 1, PERM: 3, READONLY: 8, CORRUPT: 11, AUTH: 23, NOTADB: 26 });
const codeOf = (error: unknown): number => Number(propertyOf(error, 'errcode')) & 0xff;

/** Saved at load time. If a test's fake timers replaced it, all writes would stop. */
const { setImmediate } = globalThis;

const host = new SqliteHost();

export function sqliteDriver({ path }: FileTarget): Driver {
  return { dialect: DIALECT, connection: () => new SqliteConnection(path), classifyError };
}

class SqliteConnection implements Connection {
  readonly #path: string;
  #file: HostedFile | null = null;
  #identity: string | null = null;

  constructor(path: string) {
    this.#path = path;
  }

  isUsable(): boolean {
    // After the file has been replaced, an open connection still reads the old one, and in WAL mode also writes to it,
    // without any error.
    return this.#file?.isOpen() === true && identityOf(this.#path) === this.#identity;
  }

  async open(): Promise<void> {
    this.#identity = identityOf(this.#path);
    // Opening a missing file would create it, which would hide a mistyped path.
    if (this.#identity === null) throw new Error(`no such file: ${this.#path}`);
    this.#file = host.open(resolve(this.#path));
  }

  /**
   * No task may run while this connection has a lock, because a blocking driver would wait for it in vain. So a
   * transaction has a callback of the event loop to itself, and takes all its locks at once: after BEGIN IMMEDIATE, the
   * COMMIT might have to wait for readers.
   */
  async begin(): Promise<void> {
    await new Promise((done) => setImmediate(done));
    await this.query('BEGIN EXCLUSIVE', []);
  }

  async query(text: string, values: readonly Value[]): Promise<QueryResult> {
    if (/^(?:BEGIN|COMMIT|ROLLBACK)\b/u.test(text)) {
      await this.#whenUnlocked((file) => file.exec(text));
      return { rows: [], columns: [] };
    }
    const { rows, columns } = await this.#whenUnlocked((file) => file.query(text, values));
    return { rows: rows.map(withBuffers), columns };
  }

  close(): void {
    this.#file?.close();
    this.#file = null;
  }

  async #whenUnlocked<T>(work: (file: HostedFile) => T): Promise<T> {
    for (let pauseMs = 1; ; pauseMs = Math.min(pauseMs * 2, MAX_PAUSE_MS)) {
      if (this.#file === null) throw new Error('the file was closed');
      try {
        return work(this.#file);
      } catch (error) {
        if (codeOf(error) !== BUSY) throw error;
      }
      await pause(pauseMs);
    }
  }
}

/** Returns a value that changes when another file takes this path, or null if there is no file to open. */
function identityOf(path: string): string | null {
  const stats = tryOr(() => statSync(path, { bigint: true }), null);
  return stats && `${stats.dev}:${stats.ino}`;
}

function withBuffers(row: Record<string, unknown>): Row {
  for (const [name, value] of Object.entries(row)) if (types.isUint8Array(value)) row[name] = Buffer.from(value);
  return row;
}

function classifyError(error: unknown): DatabaseErrorKind {
  if (/^no such (?:table|file)/u.test(String(propertyOf(error, 'message')))) return 'no table';
  if (REFUSED.includes(codeOf(error))) return 'refused';
  return DENIED.includes(codeOf(error)) ? 'denied' : 'transient';
}
