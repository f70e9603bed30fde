/** Builds an in-memory view of tasks from the recorded events. Each refresh reads only the new stream entries. */
import type { RedisPort } from '../redis/base/port.ts';
import { decodeBatch, type Gap } from './batch.ts';
import type { HistoryKeys } from './keys.ts';
import { applyChange, type TaskRecord } from './record.ts';

const PAGE = 50;

/** Returns the timestamp of a stream entry id, in Unix milliseconds. */
const timeOf = (entryId: string): number => Number.parseInt(entryId, 10);

export class RecordedTasks {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  /** Tasks by id, ordered by the latest stream entry that mentions each task. */
  readonly #tasks = new Map<string, { readonly record: TaskRecord; readonly entryMs: number }>();
  #gaps: readonly Gap[] = [];
  #lastEntry: string | null = null;
  #sinceMs: number | null = null;

  constructor(redis: RedisPort, keys: HistoryKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  get gaps(): readonly Gap[] {
    return this.#gaps;
  }

  /** Time of the oldest stream entry in Unix milliseconds, or null if the stream is empty. */
  get sinceMs(): number | null {
    return this.#sinceMs;
  }

  get(id: string): TaskRecord | undefined {
    return this.#tasks.get(id)?.record;
  }

  *[Symbol.iterator](): Generator<TaskRecord> {
    for (const { record } of this.#tasks.values()) yield record;
  }

  /** Reads the new stream entries. Must not be called concurrently. */
  async refresh(): Promise<void> {
    const [oldest] = await this.#read('-', 1);
    this.#forgetBefore(oldest === undefined ? null : timeOf(oldest.id));
    for (let isMore = oldest !== undefined; isMore;) {
      const entries = await this.#read(this.#lastEntry === null ? '-' : `(${this.#lastEntry}`, PAGE);
      for (const { id, batch } of entries) this.#add(id, batch);
      isMore = entries.length === PAGE;
    }
  }

  #add(entryId: string, bytes: Buffer): void {
    const { changes, gaps } = decodeBatch(bytes);
    const entryMs = timeOf(entryId);
    for (const change of changes) {
      const [id] = change;
      const known = this.#tasks.get(id);
      const record = applyChange(known?.record, change, entryMs);
      if (known?.entryMs === entryMs) continue;
      this.#tasks.delete(id);
      this.#tasks.set(id, { record, entryMs });
    }
    if (gaps.length > 0) this.#gaps = [...this.#gaps, ...gaps];
    this.#lastEntry = entryId;
  }

  /**
   * Drops the tasks and gaps that were trimmed from the stream, so that the stream's limits also bound memory use.
   *
   * @param sinceMs - time of the oldest stream entry, or null if the stream is empty
   */
  #forgetBefore(sinceMs: number | null): void {
    this.#sinceMs = sinceMs;
    for (const [id, { entryMs }] of this.#tasks) {
      if (sinceMs !== null && entryMs >= sinceMs) break;
      this.#tasks.delete(id);
    }
    // Drop the gaps (periods without recording) that ended before the oldest remaining stream entry. Allow 10 s of
    // slack: a gap is written shortly after it ends, so it is slightly older than the entry that contains it.
    this.#gaps = this.#gaps.filter(({ toMs }) => sinceMs !== null && toMs >= sinceMs - 10_000);
  }

  async #read(from: string, count: number): Promise<{ id: string; batch: Buffer }[]> {
    const reply = await this.#redis.commandBuffers('XRANGE', this.#keys.events, from, '+', 'COUNT', count);
    return (reply as [Buffer, Buffer[]][]).map(([id, fields]) => ({
      id: id.toString(),
      batch: fields[3] ?? Buffer.alloc(0),
    }));
  }
}
