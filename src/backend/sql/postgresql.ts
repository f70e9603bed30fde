/**
 * Driver for PostgreSQL, based on `pg`. It uses no named statements or session state, so it works through a connection
 * pooler.
 */
import { Socket } from 'node:net';
import type pg from 'pg';
import {
  loadPackage,
  type QueryResult,
  type Connection,
  type Dialect,
  type Driver,
  type Row,
  type DatabaseErrorKind,
} from './driver.ts';
import { ON_CONFLICT } from './on-conflict.ts';
import { quoted, sql, type Value } from './statement.ts';
import type { ServerTarget } from './url.ts';
import { propertyOf } from '../../util/values/objects.ts';

const DIALECT: Dialect = {
  ...ON_CONFLICT,
  quote: '"',
  placeholder: (position) => `$${position}`,
  forUpdate: sql`FOR UPDATE`,
  findSequence: (sequence) => sql`SELECT 1 WHERE to_regclass(${quoted(sequence, '"')}) IS NOT NULL`,
  nextOf: (sequence) => sql`nextval(${quoted(sequence, '"')})`,
  // Python's drivers send an instant too. For a column without a zone, the server converts it to the session's zone.
  writeTime: ({ instant }) => sql`CAST(${instant} AS timestamptz)`,
  // JSON has ISO 8601 whatever the server's `DateStyle` is.
  readTime: (column) => sql`to_json(CAST(${column} AS timestamptz)) #>> '{}'`,
  isBefore: (column, { instant, wallClock }) =>
    sql`${column} < CAST(${instant} AS timestamptz)
      AND (pg_typeof(${column}) = CAST('timestamptz' AS regtype) OR ${column} < CAST(${wallClock} AS timestamp))`,
};

const BYTEA = 17;

/**
 * Reads BYTEA columns as Buffers and all others as strings, bypassing any `pg` type parsers that the application has
 * set.
 */
const TYPES: pg.CustomTypesConfig = {
  getTypeParser: (type: number) => (text: string) => (type === BYTEA ? decodeBytea(text) : text),
};

/** Decodes both formats of the server's `bytea_output`: `hex` and `escape`. */
function decodeBytea(text: string): Buffer {
  if (text.startsWith('\\x')) return Buffer.from(text.slice(2), 'hex');
  const bytes = Buffer.alloc(text.length);
  let length = 0;
  for (let at = 0; at < text.length; length += 1) {
    // A byte is a printable character, a doubled backslash, or a backslash and three octal digits.
    const size = text[at] === '\\' ? (text[at + 1] === '\\' ? 2 : 4) : 1;
    bytes[length] = size === 4 ? Number.parseInt(text.slice(at + 1, at + 4), 8) : text.charCodeAt(at);
    at += size;
  }
  return bytes.subarray(0, length);
}

/** @throws ConfigError if the package is missing */
export function postgresqlDriver(target: ServerTarget): Driver {
  const { Client } = loadPackage('pg', 'PostgreSQL') as typeof pg;
  return {
    dialect: DIALECT,
    connection: (lockWaitMs) => new PostgresqlConnection(Client, target, lockWaitMs),
    classifyError,
  };
}

class PostgresqlConnection implements Connection {
  readonly #Client: typeof pg.Client;
  readonly #target: ServerTarget;
  readonly #lockWaitMs: number;
  #socket = new Socket();
  #client: pg.Client | null = null;

  constructor(Client: typeof pg.Client, target: ServerTarget, lockWaitMs: number) {
    this.#Client = Client;
    this.#target = target;
    this.#lockWaitMs = lockWaitMs;
  }

  isUsable(): boolean {
    return this.#client !== null;
  }

  async open(): Promise<void> {
    const { tls, isTlsOptional } = this.#target;
    try {
      await this.#connect(tls ?? false);
    } catch (error) {
      const hasNoTls = String(propertyOf(error, 'message')).includes('does not support SSL');
      if (!hasNoTls || !isTlsOptional) throw error;
      this.#socket.destroy();
      this.#socket = new Socket();
      await this.#connect(false);
    }
  }

  async begin(): Promise<void> {
    await this.#opened().query(`BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = ${this.#lockWaitMs}`);
  }

  async query(text: string, values: readonly Value[]): Promise<QueryResult> {
    const { rows, fields } = await this.#opened().query<Row>(text, [...values]);
    return { rows, columns: fields.map(({ name }) => name) };
  }

  close(): void {
    // Send a terminate message first, so that the server does not log an unexpected disconnect.
    this.#client?.end().catch(() => undefined);
    this.#client = null;
    this.#socket.destroy();
  }

  #opened(): pg.Client {
    if (this.#client === null) throw new Error('the connection was closed');
    return this.#client;
  }

  async #connect(ssl: NonNullable<pg.ClientConfig['ssl']>): Promise<void> {
    const { host, port, user, password, database, serverOptions } = this.#target;
    const client = new this.#Client({
      host,
      port,
      user,
      password,
      database,
      options: serverOptions,
      // Pass a copy, because pg mutates this object.
      ssl: typeof ssl === 'object' ? { ...ssl } : ssl,
      stream: () => this.#socket.unref(),
      keepAlive: true,
      keepAliveInitialDelayMillis: 30_000,
      fallback_application_name: 'celeriac',
      types: TYPES,
    });
    client.on('error', () => {
      if (this.#client === client) this.close();
    });
    await client.connect();
    this.#client = client;
  }
}

/** Classifies an error by its SQLSTATE, whose first two characters are the error class. */
function classifyError(error: unknown): DatabaseErrorKind {
  const state = propertyOf(error, 'severity') === undefined ? '' : String(propertyOf(error, 'code'));
  if (state === '55P03') return 'locked';
  if (state === '42P01' || state === '3F000') return 'no table';
  // These error classes (invalid data, constraint violation, exceeded limit, exception in a trigger) would recur on
  // every retry. Only a unique violation (23505) is worth retrying: it means that the auto-generated row id was already
  // in use, and the retry gets the next id from the sequence.
  if (/^(?:22|23|54|P0)/u.test(state)) return state === '23505' ? 'transient' : 'refused';
  return /^(?:28|3D|42)/u.test(state) ? 'denied' : 'transient';
}
