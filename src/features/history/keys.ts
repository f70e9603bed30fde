/** The Redis keys of the task history, which is stored on the broker. See docs/contributing/stored-data.md. */
import type { BrokerKeys } from '../../broker/base/keys.ts';

export const HOUR_MS = 3_600_000;

export class HistoryKeys {
  /**
   * Hash of failed tasks. The field `f:<id>` contains the details of a failure, `m:<id>` its message, and `bytes` the
   * total size of all entries.
   */
  readonly failed: string;
  /** Sorted set of the task ids in `failed`, scored by the time of the failure in Unix milliseconds. */
  readonly failedIndex: string;
  /** Redis stream of task events, in chunks. It also notes the periods during which nothing was recorded. */
  readonly events: string;
  /** Redis stream with a copy of each failed task in `events`, in chunks. */
  readonly recordedFailures: string;
  /** The time that the statistics cover, as JSON. */
  readonly span: string;
  /**
   * Hash that says which job manager process is currently writing task events to `events`, the time up to which events
   * are recorded, and the size of each stream.
   */
  readonly recorder: string;
  /** Redis stream of the task states that no event has reported, in chunks. */
  readonly findings: string;
  /** Hash of the worker processes that run or have recently left, by process. */
  readonly workers: string;
  /** Expiring lock of the job manager that currently writes `findings` and `workers`. */
  readonly watcher: string;
  /** Sorted set of the ids of the tasks that were purged last, scored by the time of the purge in Unix seconds. */
  readonly purged: string;
  /** The broker's stream of dead letters, from which a task can also be rerun. */
  readonly deadLetters: string;
  readonly #own: string;

  constructor({ own, quarantine }: BrokerKeys) {
    this.deadLetters = quarantine;
    this.#own = own;
    this.failed = `${this.#own}failed`;
    this.failedIndex = `${this.#own}failed-index`;
    this.events = `${this.#own}history:events`;
    this.recordedFailures = `${this.#own}history:failures`;
    this.span = `${this.#own}history:statistics`;
    this.recorder = `${this.#own}history:recorder`;
    this.findings = `${this.#own}history:findings`;
    this.workers = `${this.#own}history:workers`;
    this.watcher = `${this.#own}history:watcher`;
    this.purged = `${this.#own}history:purged`;
  }

  /** Hash of the per-minute counters for the hour that contains `atMs`. */
  counters(atMs: number): string {
    return `${this.#own}history:counters:${Math.floor(atMs / HOUR_MS)}`;
  }

  /** One bucket of a table of statistics. Buckets of `stepMs` are numbered from the Unix epoch. */
  bucket(table: string, stepMs: number, number: number): string {
    return `${this.span}:${table}:${stepMs / 1000}:${number}`;
  }

  /** Lock of the worker that settles this task's failure, or of the client that reruns it. */
  rerunLock(taskId: string): string {
    return `${this.#own}rerun:${taskId}`;
  }

  /** Exists if a client has reset this task's extended result for a rerun, but has not sent the task. */
  unsentRerun(taskId: string): string {
    return `${this.#own}rerun-unsent:${taskId}`;
  }

  /** Exists if the task has this flag. */
  flag(flag: string, taskId: string): string {
    return `${this.#own}history:mark:${flag}:${taskId}`;
  }

  /** Exists if the client with this lock token has sent its rerun. */
  rerunReceipt(token: string): string {
    return `${this.#own}rerun-sent:${token}`;
  }
}
