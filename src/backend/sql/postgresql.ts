/**
 * Driver for PostgreSQL, based on `pg`. It uses no named statements or session state, so it works through a connection
 * pooler.
 */
import { Socket } from 'node:net';
import type pg from 'pg';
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
import { ON_CONFLICT } from './on-conflict.ts';
import { quoted, sql, type Value } from './statement.ts';
import type { ServerTarget } from './url.ts';

const DIALECT: Dialect = {
  ...ON_CONFLICT,
  quote: '"',
  placeholder: (position) => `$${position}`,
  begin: sql`BEGIN ISOLATION LEVEL READ COMMITTED`,
  forUpdate: sql`FOR UPDATE`,
  findSequence: (sequence) => sql`SELECT 1 WHERE to_regclass(${quoted(sequence, '"')}) IS NOT NULL`,
  nextOf: (sequence) => sql`nextval(${quoted(sequence, '"')})`,
};

const BYTEA = 17;

/**
 * Reads BYTEA columns as Buffers and all others as strings, bypassing any `pg` type parsers that the application has
 * set.
 */
const TYPES: pg.CustomTypesConfig = {
  getTypeParser: (type: number) => (text: string) => (type === BYTEA ? Buffer.from(text.slice(2), 'hex') : text),
};

/** @throws ConfigError if the package is missing */
export function postgresqlDriver(target: ServerTarget): Driver {
  const { Client } = loadPackage('pg', 'PostgreSQL') as typeof pg;
  return { dialect: DIALECT, connection: () => new PostgresqlConnection(Client, target), classifyError };
}

class PostgresqlConnection implements Connection {
  readonly #Client: typeof pg.Client;
  readonly #target: ServerTarget;
  #socket = new Socket();
  #client: pg.Client | null = null;

  constructor(Client: typeof pg.Client, target: ServerTarget) {
    this.#Client = Client;
    this.#target = target;
  }

  get isOpen(): boolean {
    return this.#client !== null;
  }

  async open(): Promise<void> {
    const { tls, isTlsOptional } = this.#target;
    try {
      await this.#connect(tls ?? false);
    } catch (error) {
      const hasNoTls = String(fieldOf(error, 'message')).includes('does not support SSL');
      if (!hasNoTls || !isTlsOptional) throw error;
      this.#socket.destroy();
      this.#socket = new Socket();
      await this.#connect(false);
    }
  }

  async query(text: string, values: readonly Value[]): Promise<QueryResult> {
    if (this.#client === null) throw new Error('the connection was closed');
    // Pass Dates as UTC strings. pg would send them as local time with an offset. A column without a time zone ignores
    // the offset, and would store local time where Python expects UTC.
    const inUtc = values.map((value) => (value instanceof Date ? value.toISOString() : value));
    const { rows, fields } = await this.#client.query<Row>(text, inUtc);
    return { rows, columns: fields.map(({ name }) => name) };
  }

  close(): void {
    // Send a terminate message first, so that the server does not log an unexpected disconnect.
    this.#client?.end().catch(() => undefined);
    this.#client = null;
    this.#socket.destroy();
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
  const state = fieldOf(error, 'severity') === undefined ? '' : String(fieldOf(error, 'code'));
  if (state === '42P01' || state === '3F000') return 'no table';
  // These error classes (invalid data, constraint violation, exceeded limit, exception in a trigger) would recur on
  // every retry. Only a unique violation (23505) is worth retrying: it means that the auto-generated row id was already
  // in use, and the retry gets the next id from the sequence.
  if (/^(?:22|23|54|P0)/u.test(state)) return state === '23505' ? 'transient' : 'refused';
  return /^(?:28|3D|42)/u.test(state) ? 'denied' : 'transient';
}
