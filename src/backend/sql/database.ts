/**
 * A single database connection that is opened on demand and reopened after a disconnect. Operations run on it one at a
 * time. A failed operation is retried from the start, so it must be idempotent: the reply to a COMMIT can be lost. One
 * connection is enough because callers batch their work.
 */
import { BackendError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { setTimeout } from '../../util/async/timers.ts';
import type { RetryPolicy } from '../retry-policy.ts';
import { runWithRetries, type RetryOptions } from '../retry.ts';
import { WriteOutageLog } from '../write-outage-log.ts';
import {
  fieldOf,
  type QueryResult,
  type Connection,
  type Dialect,
  type Driver,
  type DatabaseErrorKind,
} from './driver.ts';
import { sql, type Statement, type Value } from './statement.ts';

export type Query = (statement: Statement) => Promise<QueryResult>;
export type Work<T> = (query: Query) => Promise<T>;

/** Wraps a driver error together with its classification. Used as the `cause` of a BackendError. */
export class DriverError extends Error {
  readonly kind: DatabaseErrorKind;

  constructor(kind: DatabaseErrorKind, cause: unknown) {
    // Fall back to the error code if there is no message. When a host name resolves to several addresses and all fail,
    // Node's connection error has a code but an empty message.
    super(String(fieldOf(cause, 'message') || fieldOf(cause, 'code')), { cause });
    this.kind = kind;
  }
}

/** Returns the kind of database error behind `error`, or null if the database did not cause it. */
export function errorKindOf(error: unknown): DatabaseErrorKind | null {
  const cause = error instanceof BackendError ? error.cause : error;
  return cause instanceof DriverError ? cause.kind : null;
}

export interface DatabaseOptions {
  readonly driver: Driver;
  readonly displayUrl: string;
  readonly logger: Logger;
  readonly retry: RetryPolicy;
  /**
   * True in a worker. Errors that an operator can fix (a missing table, denied access) are then retried too, and
   * outages are logged.
   */
  readonly retryForever: boolean;
  /** Hint that is appended to the error message when a table is missing. */
  readonly noTableAdvice: string;
}

const CONNECT_MS = 10_000;
const REPLY_MS = 120_000;

export class Database {
  readonly dialect: Dialect;
  readonly #options: DatabaseOptions;
  readonly #outageLog: WriteOutageLog;
  readonly #closing = new AbortController();
  #connection: Connection | null = null;
  #lastOperation: Promise<unknown> = Promise.resolve();
  /** Rejects the driver call that is in flight, if any. */
  #interrupt: ((reason: Error) => void) | null = null;
  /** The operations that have failed twice and are still being retried. */
  readonly #stuck = new Set<symbol>();

  constructor(options: DatabaseOptions) {
    this.dialect = options.driver.dialect;
    this.#options = options;
    this.#outageLog = new WriteOutageLog(options.logger, options.displayUrl);
  }

  /**
   * Runs `work` with retries. Rejects with a BackendError whose message starts with `what` if the database rejects the
   * work, the retries are exhausted, or `close` was called.
   * @param ifNoTable - value to return if the table (or the SQLite file) is missing. Without it, that is an error.
   */
  async read<T>(what: string, work: Work<T>, ifNoTable?: T): Promise<T> {
    const { retry, retryForever } = this.#options;
    const { signal } = this.#closing;
    const operation = Symbol(what);
    const onRetry = (attempts: number, reason: string): void => {
      // In a worker, log the start of an outage when an operation fails for the second time. A single failure (a
      // deadlock, or an idle connection that the server closed) is routine and usually fixed by the first retry.
      if (attempts !== 2 || !retryForever) return;
      this.#stuck.add(operation);
      this.#outageLog.begin(reason);
    };
    try {
      return await runWithRetries(what, { retry, signal, classify: this.#classify, onRetry }, () =>
        this.once(work).catch((error: unknown) => {
          if (ifNoTable !== undefined && errorKindOf(error) === 'no table') return ifNoTable;
          throw error;
        }),
      );
    } finally {
      if (this.#stuck.delete(operation) && this.#stuck.size === 0 && !signal.aborted) this.#outageLog.end();
    }
  }

  /** Like `read`, but runs `work` in a transaction. Resolves after the commit. */
  write<T>(what: string, work: Work<T>): Promise<T> {
    return this.read(what, async (query) => {
      await query(this.dialect.begin);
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

  /** Runs `work` without retries, after all earlier operations have finished. Rejects with DriverError. */
  once<T>(work: Work<T>): Promise<T> {
    const operation = this.#lastOperation.then(async () => {
      const connection = await this.#connected();
      return work((statement) => {
        const values: Value[] = [];
        const text = statement.render(this.dialect, values);
        return this.#withTimeout(REPLY_MS, connection.query(text, values));
      });
    });
    this.#lastOperation = operation.catch(() => undefined);
    return operation;
  }

  explain({ kind, message }: DriverError): string {
    return kind === 'no table' ? `${message}; ${this.#options.noTableAdvice}` : message;
  }

  /** Closes the connection and rejects all operations, including the one in flight. Idempotent. */
  close(): void {
    this.#closing.abort();
    this.#interrupt?.(new Error('the result backend is closed'));
    this.#disconnect();
  }

  async #connected(): Promise<Connection> {
    if (this.#closing.signal.aborted) throw new BackendError('the result backend is closed');
    if (this.#connection?.isOpen === true) return this.#connection;
    const connection = this.#options.driver.connection();
    this.#connection = connection;
    try {
      await this.#withTimeout(CONNECT_MS, connection.open());
    } catch (error) {
      this.#disconnect();
      throw error;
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
      const kind = this.#options.driver.classifyError(error);
      // Drop the connection so that the retry opens a new one: after a failover, the host name may point to a different
      // server.
      if (kind === 'transient') this.#disconnect();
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

  readonly #classify: RetryOptions['classify'] = (error) => {
    if (!(error instanceof DriverError)) return null;
    const isRetryable = error.kind === 'transient' || (this.#options.retryForever && error.kind !== 'refused');
    return { reason: this.explain(error), isRetryable };
  };
}
