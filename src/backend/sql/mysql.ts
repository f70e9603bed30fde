/**
 * Driver for MySQL and MariaDB, based on `mysql2`. It uses server-side prepared statements, so values are never
 * interpolated into SQL.
 */
import { connect, isIP, type Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import type mysql from 'mysql2';
import { ConfigError } from '../../errors.ts';
import {
  loadPackage,
  type QueryResult,
  type Connection,
  type Dialect,
  type Driver,
  type Row,
  type DatabaseErrorKind,
} from './driver.ts';
import { NAIVE_TIMES } from './naive-times.ts';
import { list, sql, type Value } from './statement.ts';
import type { ServerTarget } from './url.ts';
import { propertyOf } from '../../util/values/objects.ts';

const DIALECT: Dialect = {
  ...NAIVE_TIMES,
  quote: '`',
  placeholder: () => '?',
  forUpdate: sql`FOR UPDATE`,
  stored: (_table, column) => sql`${column}`,
  // `VALUES(column)` refers to the value being inserted. MySQL 8 deprecates it in favor of row aliases, but MariaDB
  // does not support those.
  given: (column) => sql`VALUES(${column})`,
  onDuplicate: (_key, values, when) =>
    sql`ON DUPLICATE KEY UPDATE ${list(values.map(([name, value]) => sql`${name} = IF(${when}, ${value}, ${name})`))}`,
  // Only MariaDB has sequences. On MySQL this query returns no rows, so `nextOf` is never used there.
  findSequence: ({ path }) =>
    sql`SELECT 1 FROM information_schema.TABLES WHERE TABLE_TYPE = 'SEQUENCE'
      AND TABLE_SCHEMA = COALESCE(${path.at(-2) ?? null}, DATABASE()) AND TABLE_NAME = ${path.at(-1) ?? null}`,
  nextOf: (sequence) => sql`NEXTVAL(${sequence})`,
};

/**
 * Maximum number of cached prepared statements. Each chunk size needs a separate statement, and all clients of a server
 * share a limit of 16382.
 */
const PREPARED_STATEMENTS = 64;
/** Without it, the server truncates a value that does not fit, and stores a result that can never be read. */
const STRICT_MODE = "CONCAT_WS(',', NULLIF(@@sql_mode, ''), 'STRICT_ALL_TABLES')";
/** Upper bound on the packet overhead per value, in bytes. */
const BYTES_PER_VALUE = 32;

/**
 * @throws ConfigError if the package is missing, or if it cannot verify the server's certificate as the URL requires
 */
export function mysqlDriver(target: ServerTarget): Driver {
  const { tls, host = '', displayUrl } = target;
  // Reject the TLS mode `verify-full` (the only one that leaves `checkServerIdentity` unset) if the host is an IP
  // address. mysql2 would check the server's certificate against the name "localhost" instead of that address.
  if (tls !== null && tls.checkServerIdentity === undefined && isIP(host) !== 0) {
    throw new ConfigError(`${displayUrl}: on MySQL, verify-full needs a host name; with an address, write verify-ca`);
  }
  const library = loadPackage('mysql2', 'MySQL') as typeof mysql;
  return {
    dialect: DIALECT,
    connection: (lockWaitMs) => new MysqlConnection(library, target, lockWaitMs),
    classifyError,
  };
}

class MysqlConnection implements Connection {
  readonly #library: typeof mysql;
  readonly #target: ServerTarget;
  readonly #lockWaitMs: number;
  #socket: Socket | null = null;
  #client: ReturnType<mysql.Connection['promise']> | null = null;
  #maxPacketBytes = Infinity;

  constructor(library: typeof mysql, target: ServerTarget, lockWaitMs: number) {
    this.#library = library;
    this.#target = target;
    this.#lockWaitMs = lockWaitMs;
  }

  isUsable(): boolean {
    return this.#client !== null;
  }

  async open(): Promise<void> {
    const { tls, isTlsOptional } = this.#target;
    try {
      await this.#connect(tls);
    } catch (error) {
      if (propertyOf(error, 'code') !== 'HANDSHAKE_NO_SSL_SUPPORT' || !isTlsOptional) throw error;
      this.close();
      await this.#connect(null);
    }
    // Use READ COMMITTED, as Django does. MySQL's default, REPEATABLE READ, also locks the gaps between index entries,
    // so workers that insert results concurrently would deadlock.
    await this.query('SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED', []);
    const { rows } = await this.query('SELECT @@max_allowed_packet AS bytes, VERSION() AS version', []);
    this.#maxPacketBytes = Number(rows[0]?.['bytes']);
    // The wait is set in whole seconds, and only MariaDB accepts 0.
    const minSeconds = String(rows[0]?.['version']).includes('MariaDB') ? 0 : 1;
    const seconds = Math.max(minSeconds, Math.round(this.#lockWaitMs / 1000));
    await this.query(`SET autocommit = 1, innodb_lock_wait_timeout = ${seconds}, sql_mode = ${STRICT_MODE}`, []);
  }

  async begin(): Promise<void> {
    await this.query('BEGIN', []);
  }

  async query(text: string, values: readonly Value[]): Promise<QueryResult> {
    if (this.#client === null) throw new Error('the connection was closed');
    this.#assertFitsPacket(values);
    const [rows, fields] = await (values.length === 0
      ? this.#client.query(text)
      : this.#client.execute(text, [...values]));
    if (!Array.isArray(rows)) return { rows: [], columns: [] };
    return { rows: rows as Row[], columns: fields.map(({ name }) => name) };
  }

  close(): void {
    // Send a quit message first, so that the server does not log an aborted connection.
    this.#client?.end().catch(() => undefined);
    this.#client = null;
    this.#socket?.destroy();
  }

  /**
   * Throws if the values exceed `max_allowed_packet`. The server would otherwise close the connection, which looks like
   * an outage, and the statement would be retried forever.
   */
  #assertFitsPacket(values: readonly Value[]): void {
    let bytes = 0;
    for (const value of values) {
      bytes += BYTES_PER_VALUE + (value === null || typeof value === 'number' ? 0 : Buffer.byteLength(value));
    }
    if (bytes < this.#maxPacketBytes) return;
    const message = `${bytes} bytes are more than the server's max_allowed_packet of ${this.#maxPacketBytes}`;
    throw Object.assign(new Error(message), { errno: PACKET_TOO_LARGE });
  }

  async #connect(tls: ConnectionOptions | null): Promise<void> {
    const { host = 'localhost', port = 3306, user, password, database } = this.#target;
    const socket = host.startsWith('/')
      ? connect(host)
      : connect({ host, port, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 });
    this.#socket = socket.unref();
    const connection = this.#library.createConnection({
      host,
      user,
      password,
      database,
      stream: socket,
      ...(tls === null ? {} : { ssl: { ...tls, verifyIdentity: tls.checkServerIdentity === undefined } }),
      charset: 'utf8mb4',
      dateStrings: true,
      maxPreparedStatements: PREPARED_STATEMENTS,
      flags: ['-LOCAL_FILES'],
    } as mysql.ConnectionOptions);
    const client = connection.promise();
    connection.on('error', () => {
      if (this.#client === client) this.close();
    });
    await client.connect();
    this.#client = client;
  }
}

const PACKET_TOO_LARGE = 1153;
const NO_TABLE = 1146;
const LOCK_WAIT_TIMEOUT = 1205;
/**
 * Error numbers for invalid values that the SQLSTATE does not identify: an oversized row or packet, truncated data, or a
 * character set mismatch.
 */
const BAD_VALUES: ReadonlySet<unknown> = new Set([1118, PACKET_TOO_LARGE, 1265, 1267, 1270, 1271, 1300, 1366, 3988]);
/**
 * Error numbers for too many connections or prepared statements. They are transient, but have the same SQLSTATE as a
 * permission error.
 */
const BUSY: ReadonlySet<unknown> = new Set([1203, 1226, 1461]);

function classifyError(error: unknown): DatabaseErrorKind {
  const number = propertyOf(error, 'errno');
  const state = String(propertyOf(error, 'sqlState'));
  if (number === NO_TABLE) return 'no table';
  if (number === LOCK_WAIT_TIMEOUT) return 'locked';
  if (BAD_VALUES.has(number) || /^(?:22|23|45)/u.test(state)) return 'refused';
  return /^(?:28|42)/u.test(state) && !BUSY.has(number) ? 'denied' : 'transient';
}
