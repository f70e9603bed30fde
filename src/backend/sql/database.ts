/**
 * Runs operations on a database, with retries. A failed operation is retried from the start, so it must be idempotent:
 * the reply to a COMMIT can be lost. One connection is enough, because callers combine their work. A second one is opened
 * only to wait for rows that another transaction has locked.
 */
import type { Logger } from '../../log.ts';
import type { RetryPolicy } from '../retry-policy.ts';
import { runWithRetries, type RetryOptions } from '../retry.ts';
import { WriteOutageLog } from '../write-outage-log.ts';
import { DriverError, errorKindOf, type Dialect, type Driver } from './driver.ts';
import { Session, type Work } from './session.ts';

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

/** Long enough for the short transactions of other workers, and too short to hold up other results noticeably. */
const BRIEF_LOCK_WAIT_MS = 25;
/** A write waits this long for a locked row, and then lets the other waiting writes try. */
const LOCK_WAIT_MS = 1000;
/** A write logs a warning after this many waits. */
const WAITS_UNTIL_WARNING = 5;

export class Database {
  readonly dialect: Dialect;
  readonly #options: DatabaseOptions;
  readonly #outageLog: WriteOutageLog;
  readonly #closing = new AbortController();
  readonly #main: Session;
  readonly #waiting: Session;
  /** The operations that have failed twice and are still being retried. */
  readonly #stuck = new Set<symbol>();

  constructor(options: DatabaseOptions) {
    this.dialect = options.driver.dialect;
    this.#options = options;
    this.#outageLog = new WriteOutageLog(options.logger, options.displayUrl);
    this.#main = new Session(options.driver, BRIEF_LOCK_WAIT_MS);
    this.#waiting = new Session(options.driver, LOCK_WAIT_MS);
  }

  /**
   * Runs `work` with retries. Rejects with a BackendError whose message starts with `what` if the database rejects the
   * work, the retries are exhausted, or `close` was called.
   * @param ifNoTable - value to return if the table (or the SQLite file) is missing. Without it, that is an error.
   */
  read<T>(what: string, work: Work<T>, ifNoTable?: T): Promise<T> {
    return this.#withRetries(what, () =>
      this.#main.run(work).catch((error: unknown) => {
        if (ifNoTable !== undefined && errorKindOf(error) === 'no table') return ifNoTable;
        throw error;
      }),
    );
  }

  /**
   * Like `read`, but runs `work` in a transaction, and resolves after the commit. It waits for locked rows without a
   * limit, as Python does, while other operations go on.
   */
  write<T>(what: string, work: Work<T>): Promise<T> {
    return this.#withRetries(what, async () => {
      for (let waits = 0; ; waits += 1) {
        try {
          return await (waits === 0 ? this.#main : this.#waiting).transact(work);
        } catch (error) {
          if (errorKindOf(error) !== 'locked') throw error;
        }
        if (waits === WAITS_UNTIL_WARNING) {
          this.#options.logger.warn(`${what} yet: waiting for a lock that another database transaction holds`);
        }
      }
    });
  }

  /** Like `write`, but rejects with the error kind `locked` instead of waiting for a row. */
  writeUnlessLocked<T>(what: string, work: Work<T>): Promise<T> {
    return this.#withRetries(what, () => this.#main.transact(work));
  }

  /** Runs `work` without retries. Rejects with DriverError. */
  once<T>(work: Work<T>): Promise<T> {
    return this.#main.run(work);
  }

  explain({ kind, message }: DriverError): string {
    return kind === 'no table' ? `${message}; ${this.#options.noTableAdvice}` : message;
  }

  /** Closes the connections and rejects all operations, including those in flight. Idempotent. */
  close(): void {
    this.#closing.abort();
    this.#main.close();
    this.#waiting.close();
  }

  async #withRetries<T>(what: string, attempt: () => Promise<T>): Promise<T> {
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
      return await runWithRetries(what, { retry, signal, classify: this.#classify, onRetry }, attempt);
    } finally {
      if (this.#stuck.delete(operation) && this.#stuck.size === 0 && !signal.aborted) this.#outageLog.end();
    }
  }

  readonly #classify: RetryOptions['classify'] = (error) => {
    if (!(error instanceof DriverError)) return null;
    const needsOperator = error.kind === 'no table' || error.kind === 'denied';
    const isRetryable = error.kind === 'transient' || (needsOperator && this.#options.retryForever);
    return { reason: this.explain(error), isRetryable };
  };
}
