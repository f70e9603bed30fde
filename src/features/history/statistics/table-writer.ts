/**
 * Adds rows to a table. Only the manager that records writes, so it can keep the current buckets in memory and replace
 * them whole, which is safe to repeat.
 */
import type { RedisPort } from '../../../redis/base/port.ts';
import type { HistoryKeys } from '../keys.ts';
import type { Replacement } from '../scripts.ts';
import {
  bucketAt,
  bucketsKept,
  decodeBucket,
  encodeBucket,
  maxBucketBytes,
  readBucket,
  rowOf,
  type Bucket,
  type Table,
} from './table.ts';

/** Maximum number of rows of a bucket in memory. Further names are added to its rest. */
const MAX_ROWS = 20_000;

export class TableWriter<Row> {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  readonly #table: Table<Row>;
  readonly #bytes: number;
  /** The rows added since the last flush, by the start of their finest bucket. */
  #added = new Map<number, Map<string, Row>>();
  /** The buckets of the last flush, by key. */
  #cached = new Map<string, Bucket<Row>>();

  /** @param bytes - the limit for all tables together */
  constructor(redis: RedisPort, keys: HistoryKeys, table: Table<Row>, bytes: number) {
    this.#redis = redis;
    this.#keys = keys;
    this.#table = table;
    this.#bytes = bytes;
  }

  get hasChanges(): boolean {
    return this.#added.size > 0;
  }

  /** Returns the row that the next flush adds for this time and name. The caller changes it. */
  row(atMs: number, name: string): Row {
    const startMs = atMs - (atMs % (this.#table.resolutions[0]?.stepMs ?? 1));
    const rows = this.#added.getOrInsertComputed(startMs, () => new Map<string, Row>());
    return rowOf(this.#table, rows, name);
  }

  /** Returns the changed buckets. The caller must store them before the next flush, or discard this writer. */
  async flush(nowMs: number): Promise<Replacement[]> {
    const [table, added] = [this.#table, this.#added];
    if (added.size === 0) return [];
    this.#added = new Map();
    const cached = new Map<string, Bucket<Row>>();
    const replacements: Replacement[] = [];
    for (const resolution of table.resolutions) {
      const times = [...added.keys()];
      for (const number of new Set(times.map((atMs) => bucketAt(atMs, resolution)))) {
        const ttlMs = (number + bucketsKept(table, resolution)) * resolution.stepMs - nowMs;
        if (ttlMs <= 0) continue;
        const key = this.#keys.bucket(table.name, resolution.stepMs, number);
        const bucket =
          this.#cached.get(key) ??
          decodeBucket(table, await readBucket(this.#redis, this.#keys, table, resolution, number));
        for (const [atMs, rows] of added) if (bucketAt(atMs, resolution) === number) this.#addTo(bucket, rows);
        cached.set(key, bucket);
        const value = encodeBucket(table, bucket, maxBucketBytes(table, resolution, this.#bytes));
        replacements.push({ key, value, ttlMs });
        // Encoding 10,000 rows takes tens of milliseconds. Let requests and events through in between.
        await new Promise(setImmediate);
      }
    }
    this.#cached = cached;
    return replacements;
  }

  #addTo(bucket: Bucket<Row>, rows: ReadonlyMap<string, Row>): void {
    for (const [name, row] of rows) {
      const fits = bucket.rows.size < MAX_ROWS || bucket.rows.has(name);
      this.#table.add(fits ? rowOf(this.#table, bucket.rows, name) : bucket.rest, row);
    }
  }
}
