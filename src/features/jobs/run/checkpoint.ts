/**
 * A checkpoint stores the progress of a long task, so that its next run or a resumed job can continue from there. The
 * key and format match those of existing Python job managers (features/jobs/store/checkpoint.ts). By default it is kept for 24 hours.
 */
import { type KeyValue } from '../../../backend/key-value.ts';
import { readCheckpoint, writeCheckpoint } from '../store/checkpoint.ts';
import { STANDARD_KEYS, type JobKeys } from '../store/keys.ts';

export interface CheckpointOptions {
  /** The checkpoint's key and its time to live after the last save. @defaultValue `checkpoint:<id>`, one day */
  readonly keys?: JobKeys;
  /** Returns the data that a job was resumed with, or undefined. It is used until the job saves its own checkpoint. */
  readonly given?: () => unknown;
  /** Wraps every write, and drops it if the run has ended. */
  readonly guard?: (write: () => Promise<void>) => Promise<void>;
  /** The run's steps, which expire and are deleted with the checkpoint. */
  readonly journal?: { readonly isUsed: boolean; reset(): void };
}

/**
 * Saves how far a task has come, so that a retry, a redelivery or a resumed job continues there.
 * @example
 * ```ts
 * import { app } from './tasks.js';
 *
 * app.task('rows.copy', { bind: true, acksLate: true }, async (task, total: number) => {
 *   const saved = await task.checkpoint.load<{ next: number }>();
 *   for (let next = saved?.next ?? 0; next < total; next += 1) await task.checkpoint.save({ next: next + 1 });
 *   await task.checkpoint.clear();
 * });
 * ```
 */
export class Checkpoint {
  /** True if the checkpoint should be deleted when the task succeeds. @internal */
  clearsOnSuccess = false;
  readonly #taskId: string;
  readonly #taskName: string;
  readonly #values: () => KeyValue | Promise<KeyValue>;
  readonly #keys: JobKeys;
  readonly #resumeData: (() => unknown) | undefined;
  readonly #change: (write: (values: KeyValue) => Promise<void>) => Promise<void>;
  readonly #journal: CheckpointOptions['journal'];
  #isSavedByTask = false;

  constructor(
    taskId: string,
    taskName: string,
    values: () => KeyValue | Promise<KeyValue>,
    { keys = STANDARD_KEYS, given, journal, guard = (write) => write() }: CheckpointOptions = {},
  ) {
    this.#taskId = taskId;
    this.#taskName = taskName;
    this.#values = values;
    this.#keys = keys;
    this.#resumeData = given;
    this.#journal = journal;
    this.#change = (write) => guard(async () => write(await values()));
  }

  /** The key under which the result backend stores the checkpoint. */
  get key(): string {
    return this.#keys.checkpoint(this.#taskId);
  }

  get #resultsKey(): string {
    return this.#keys.results(this.#taskId);
  }

  /**
   * True if the handler saved a checkpoint in this run. The checkpoints that `task.progress()` saves automatically do
   * not count. @internal
   */
  get isSavedByTask(): boolean {
    return this.#isSavedByTask;
  }

  /**
   * Replaces the checkpoint with `data`, and resolves once it is stored. Rejects with EncodeError if `data` cannot be
   * serialized, or with BackendError if Redis rejects the write or stays unreachable.
   */
  async save(data: unknown): Promise<void> {
    this.#isSavedByTask = true;
    await this.#write(data);
  }

  /** Like `save`, but for automatic progress checkpoints, which are deleted when the task succeeds. @internal */
  async saveProgress(data: unknown): Promise<void> {
    this.clearsOnSuccess = true;
    await this.#write(data);
  }

  /**
   * Like `save`, but atomically also stores the results of the items that were processed since the last save. @internal
   */
  async saveWithResults(data: unknown, results: Readonly<Record<string, string>>): Promise<void> {
    this.#isSavedByTask = true;
    const text = writeCheckpoint(this.#taskName, data);
    const { checkpointSeconds } = this.#keys.settings;
    await this.#change((values) => values.setWithFields(this.key, text, this.#resultsKey, results, checkpointSeconds));
  }

  /** Returns all stored item results by item key. @internal */
  async loadResults(): Promise<Readonly<Record<string, string>>> {
    return (await this.#values()).getFields(this.#resultsKey);
  }

  async #write(data: unknown): Promise<void> {
    const text = writeCheckpoint(this.#taskName, data);
    const seconds = this.#keys.settings.checkpointSeconds;
    await this.#change((values) =>
      this.#journal?.isUsed === true
        ? values.setWithFields(this.key, text, this.#resultsKey, {}, seconds)
        : values.set(this.key, text, seconds),
    );
  }

  /**
   * Returns the last checkpoint saved for this task id (by celeriac or Python), or else the data that the job was
   * resumed with, or null. Rejects with DecodeError if the stored checkpoint is invalid.
   */
  async load<Data = unknown>(): Promise<Data | null> {
    const text = await (await this.#values()).get(this.key);
    const saved = text === null ? null : readCheckpoint(this.key, text);
    // Fall back to the data that this job was resumed with, even if the key exists: pausing a job before its first save
    // stores a placeholder checkpoint whose data is null.
    return (saved ?? this.#resumeData?.() ?? null) as Data | null;
  }

  /** Deletes the checkpoint and the stored steps. Call this when the task is done. */
  async clear(): Promise<void> {
    await this.#change((values) => values.delete(this.key, this.#resultsKey));
    this.#journal?.reset();
  }
}
