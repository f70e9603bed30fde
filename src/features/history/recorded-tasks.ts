/**
 * Builds an in-memory view of tasks from the two streams that a manager records. The stream of events has all tasks.
 * The stream of failures has a copy of each failed task, and its own limits, so that successes cannot displace them.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import { ChunkReader } from './chunk-reader.ts';
import { decodeChunk, type Chunk, type Gap } from './chunk.ts';
import type { HistoryKeys } from './keys.ts';
import { maskFacts } from './masking.ts';
import { applyChange, type TaskRecord } from './record.ts';
import { TaskMap } from './task-map.ts';
import type { SecretNames } from '../../util/values/secret-names.ts';

interface Entry {
  readonly record: TaskRecord;
  readonly entryMs: number;
  /** The field of its message in `unacked`, as of its latest suspension. */
  readonly field?: string | undefined;
}

/** Tasks by id, ordered by the latest stream entry that mentions each task. */
type Tasks = TaskMap<Entry>;

export class RecordedTasks {
  readonly #events: ChunkReader;
  readonly #failures: ChunkReader;
  readonly #secretNames: SecretNames;
  readonly #tasks: Tasks = new TaskMap(0.35);
  readonly #failed: Tasks = new TaskMap(0.1);
  readonly #aboutId: string | undefined;
  gaps: readonly Gap[] = [];
  /** Time of the oldest entry of the events in Unix milliseconds, or null if there is none. */
  sinceMs: number | null = null;
  /** For each stream, the time of the latest entry that Redis has, and whose tasks did not fit into the heap. */
  readonly droppedMs: { events?: number | undefined; failures?: number | undefined } = {};
  /** Increases whenever the tasks change. */
  revision = 0;

  /** @param aboutId - if given, the view has only the events that name this id */
  constructor(redis: RedisPort, keys: HistoryKeys, secretNames: SecretNames, aboutId?: string) {
    this.#events = new ChunkReader(redis, keys.events);
    this.#failures = new ChunkReader(redis, keys.recordedFailures);
    this.#aboutId = aboutId;
    this.#secretNames = secretNames;
  }

  /** Time of the oldest copy of a failure in Unix milliseconds, or null if there is none. */
  get failuresSinceMs(): number | null {
    return this.#failed.values().next().value?.record.atMs ?? null;
  }

  get hasEvents(): boolean {
    return this.#tasks.size > 0;
  }

  get(id: string): TaskRecord | undefined {
    const [task, copy] = [this.#tasks.get(id)?.record, this.#failed.get(id)?.record];
    // The copy has more steps if the first events of the task have been trimmed.
    const isPartial = task?.state === 'FAILURE' && task.steps.length < (copy?.steps.length ?? 0);
    return task === undefined || isPartial ? copy : task;
  }

  /** Returns the field of a suspended task's message in `unacked`, if its worker has reported it. */
  fieldOf(id: string): string | undefined {
    return this.#tasks.get(id)?.field;
  }

  *[Symbol.iterator](): Generator<TaskRecord> {
    for (const [id, { record }] of this.#tasks) yield record.state === 'FAILURE' ? (this.get(id) ?? record) : record;
    for (const [id, { record }] of this.#failed) if (!this.#tasks.has(id)) yield record;
  }

  /** Returns the failures to copy from the events of format 3, oldest first. The first copy marks that as done. */
  uncopied(): TaskRecord[] {
    return this.#failed.size > 0 ? [] : [...this].filter(({ state }) => state === 'FAILURE');
  }

  /** Reads the new stream entries. Must not be called concurrently. */
  async refresh(): Promise<void> {
    const [sinceMs, failuresSinceMs] = await Promise.all([this.#events.oldestMs(), this.#failures.oldestMs()]);
    this.sinceMs = sinceMs;
    if ((this.droppedMs.events ?? 0) < (sinceMs ?? Infinity)) this.droppedMs.events = undefined;
    if ((this.droppedMs.failures ?? 0) < (failuresSinceMs ?? Infinity)) this.droppedMs.failures = undefined;
    this.revision += forgetBefore(this.#tasks, sinceMs) + forgetBefore(this.#failed, failuresSinceMs);
    // Drop the gaps (periods without recording) that ended before the oldest remaining stream entry. Allow 10 s of
    // slack: a gap is written shortly after it ends, so it is slightly older than the entry that contains it.
    this.gaps = this.gaps.filter(({ toMs }) => sinceMs !== null && toMs >= sinceMs - 10_000);
    if (sinceMs !== null) await this.#events.readNew((chunk, entryMs) => this.#addEvents(chunk, entryMs));
    if (failuresSinceMs !== null) await this.#failures.readNew((chunk, entryMs) => this.#addFailures(chunk, entryMs));
  }

  #addEvents(bytes: Buffer, entryMs: number): void {
    const chunk = decodeChunk(bytes, this.#aboutId);
    this.revision += 1;
    const isMasked = this.#isMasked(chunk);
    for (const change of chunk.changes) {
      const [id, , , , facts] = change;
      if (!isMasked && facts !== undefined) maskFacts(facts, this.#secretNames);
      const known = this.#tasks.get(id);
      const record = applyChange(known?.record, change, entryMs);
      this.#tasks.set(id, { record, entryMs, field: facts?.field ?? known?.field });
    }
    this.droppedMs.events = this.#tasks.trim()?.entryMs ?? this.droppedMs.events;
    if (chunk.gaps.length > 0) this.gaps = [...this.gaps, ...chunk.gaps];
  }

  #addFailures(bytes: Buffer, entryMs: number): void {
    const { failed = [], resolved = [] } = decodeChunk(bytes, this.#aboutId);
    this.revision += 1;
    for (const id of resolved) this.#failed.delete(id);
    for (const record of failed) {
      for (const texts of [record, ...record.steps]) maskFacts(texts, this.#secretNames);
      record.recordedAtMs ??= entryMs;
      this.#failed.set(record.id, { record, entryMs });
    }
    this.droppedMs.failures = this.#failed.trim()?.entryMs ?? this.droppedMs.failures;
  }

  /** False if the chunk has no masks, or was recorded before a name was added to `celeriac_secret_names`. */
  #isMasked({ secretNames }: Chunk): boolean {
    return secretNames !== undefined && this.#secretNames.every((name) => secretNames.includes(name));
  }
}

/**
 * Drops the tasks that were trimmed from a stream.
 * @param sinceMs - time of the oldest stream entry, or null if the stream is empty
 * @returns the number of tasks dropped
 */
function forgetBefore(tasks: Tasks, sinceMs: number | null): number {
  const { size } = tasks;
  for (const [id, { entryMs }] of tasks) {
    if (sinceMs !== null && entryMs >= sinceMs) break;
    tasks.delete(id);
  }
  return size - tasks.size;
}
