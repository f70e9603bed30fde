/** One database connection that is opened on demand and reopened after an error. Operations run on it one at a time. */
import { BackendError } from '../../errors.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { DriverError, errorKindOf, type Connection, type Driver, type QueryResult } from './driver.ts';
import { sql, type Statement, type Value } from './statement.ts';

export type Query = (statement: Statement) => Promise<QueryResult>;
export type Work<T> = (query: Query) => Promise<T>;

const CONNECT_MS = 10_000;
const REPLY_MS = 120_000;

export class Session {
  readonly #driver: Driver;
  readonly #lockWaitMs: number;
  #connection: Connection | null = null;
  #lastOperation: Promise<unknown> = Promise.resolve();
  /** Rejects the driver call that is in flight, if any. */
  #interrupt: ((reason: Error) => void) | null = null;
  #isClosed = false;

  /** @param lockWaitMs - how long a transaction waits for a locked row before it fails as `locked` */
  constructor(driver: Driver, lockWaitMs: number) {
    this.#driver = driver;
    this.#lockWaitMs = lockWaitMs;
  }

  /** Runs `work` after all earlier operations have finished. Rejects with DriverError. */
  run<T>(work: Work<T>): Promise<T> {
    return this.#enqueue((_connection, query) => work(query));
  }

  /** Like `run`, but in a transaction. Resolves after the commit. */
  transact<T>(work: Work<T>): Promise<T> {
    return this.#enqueue(async (connection, query) => {
      await this.#withTimeout(REPLY_MS, connection.begin());
      try {
        const result = await work(query);
        await query(sql`COMMIT`);
        return result;
      } catch (error) {
        await query(sql`ROLLBACK`).catch(() => this.#disconnect());
        throw error;
      }
    });
  }

  /** Closes the connection and rejects all operations, including the one in flight. Idempotent. */
  close(): void {
    this.#isClosed = true;
    this.#interrupt?.(new Error('the result backend is closed'));
    this.#disconnect();
  }

  #enqueue<T>(work: (connection: Connection, query: Query) => Promise<T>): Promise<T> {
    const runOn = (connection: Connection): Promise<T> =>
      work(connection, (statement) => {
        const values: Value[] = [];
        const text = statement.render(this.#driver.dialect, values);
        return this.#withTimeout(REPLY_MS, connection.query(text, values));
      });
    const operation = this.#lastOperation.then(async () =>
      runOn(await this.#connected()).catch(async (error: unknown) => {
        // Clients do not retry this kind, but the old connection or a cached list of columns may have been the cause.
        if (errorKindOf(error) !== 'denied') throw error;
        return runOn(await this.#connected());
      }),
    );
    this.#lastOperation = operation.catch(() => undefined);
    return operation;
  }

  async #connected(): Promise<Connection> {
    if (this.#isClosed) throw new BackendError('the result backend is closed');
    if (this.#connection?.isUsable() === true) return this.#connection;
    this.#disconnect();
    const connection = this.#driver.connection(this.#lockWaitMs);
    this.#connection = connection;
    try {
      await this.#withTimeout(CONNECT_MS, connection.open());
    } catch (error) {
      this.#disconnect();
      // PostgreSQL reports an unknown role or time zone as an invalid value. That says nothing about the caller's rows.
      throw errorKindOf(error) === 'refused' ? new DriverError('denied', error) : error;
    }
    return connection;
  }

  /**
   * Awaits a driver call with a timeout. The timer also keeps the process alive, since the connection's socket is
   * unref'd.
   */
  async #withTimeout<T>(limitMs: number, call: Promise<T>): Promise<T> {
    const timer = setTimeout(() => this.#interrupt?.(new Error(`no reply within ${limitMs / 1000} s`)), limitMs);
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#interrupt = reject;
        call.then(resolve, reject);
      });
    } catch (error) {
      const kind = this.#driver.classifyError(error);
      // Unless the rows were the problem, a new connection may cure it. After a failover the host name points to another
      // server, and a session keeps the search path, the privileges and the file with which it was opened.
      if (kind !== 'refused' && kind !== 'locked') this.#disconnect();
      throw new DriverError(kind, error);
    } finally {
      clearTimeout(timer);
      this.#interrupt = null;
    }
  }

  #disconnect(): void {
    this.#connection?.close();
    this.#connection = null;
  }
}
