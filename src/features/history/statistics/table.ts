/**
 * The storage of statistics. A table has one row per name and bucket of time, at several resolutions. Each bucket is
 * one compressed string with a size limit and an expiry, so neither the number of names nor time can make a table
 * exceed its share of Redis, and Redis never does more than copy a string.
 */
import type { RedisPort } from '../../../redis/base/port.ts';
import type { HistoryKeys } from '../keys.ts';
import { pack, unpack } from './packing.ts';
import type { Resolution } from './periods.ts';

export interface Table<Row> {
  /** Part of the Redis keys. */
  readonly name: string;
  /** The finest comes first, and its step divides all others. */
  readonly resolutions: readonly Resolution[];
  /** How many periods of each resolution are kept. */
  readonly periods: number;
  /** The fraction of the statistics' bytes that this table may use. */
  readonly share: number;
  empty(): Row;
  /** Adds a later row to an earlier one. */
  add(sum: Row, row: Row): void;
  /** If a bucket is too large, the rows with the least weight lose their names. */
  weight(row: Row): number;
  /** Returns the row as integers. */
  encode(row: Row): number[];
  decode(numbers: readonly number[]): Row;
}

export interface Bucket<Row> {
  readonly rows: Map<string, Row>;
  /** The sum of the rows that did not fit. */
  readonly rest: Row;
}

/** Returns the row with this name, after creating it if necessary. */
export function rowOf<Row>(table: Table<Row>, rows: Map<string, Row>, name: string): Row {
  return rows.getOrInsertComputed(name, () => table.empty());
}

/** Returns the number of the bucket that contains a time. */
export function bucketAt(atMs: number, { stepMs }: Resolution): number {
  return Math.floor(atMs / stepMs);
}

/** Returns how many buckets of a resolution exist at most. */
export function bucketsKept({ periods }: Table<unknown>, { steps }: Resolution): number {
  return periods * steps + 1;
}

const MIN_BUCKET_BYTES = 512;

/**
 * Returns the size limit of a bucket. A longer step gets more, because its counts are larger and more varied.
 * @param bytes - the limit for all tables together
 */
export function maxBucketBytes(table: Table<unknown>, resolution: Resolution, bytes: number): number {
  const weightOf = ({ stepMs }: Resolution): number => 6 + Math.log2(stepMs / (table.resolutions[0]?.stepMs ?? stepMs));
  const total = table.resolutions.reduce((sum, each) => sum + bucketsKept(table, each) * weightOf(each), 0);
  return Math.max(MIN_BUCKET_BYTES, Math.floor((bytes * table.share * weightOf(resolution)) / total));
}

/** Compresses a bucket to at most `maxBytes`, by adding as many rows as necessary to its rest. */
export function encodeBucket<Row>(table: Table<Row>, { rows, rest }: Bucket<Row>, maxBytes: number): Buffer {
  const kept = [...rows]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, row]) => ({ name, row, numbers: table.encode(row), isKept: true }));
  const byWeight = kept.toSorted((a, b) => table.weight(b.row) - table.weight(a.row));
  const sum = table.empty();
  table.add(sum, rest);
  for (;;) {
    const chosen = kept.filter(({ isKept }) => isKept);
    const bytes = pack([{ name: '', numbers: table.encode(sum) }, ...chosen]);
    if (bytes.length <= maxBytes || chosen.length === 0) return bytes;
    for (const dropped of byWeight.splice(Math.floor((chosen.length * 0.9 * maxBytes) / bytes.length))) {
      dropped.isKept = false;
      table.add(sum, dropped.row);
    }
  }
}

/** Passes the encoded rows of a stored bucket to `visit`. The name of its rest is null. A corrupt bucket has no rows. */
export function visitBucket(bytes: Buffer | null, visit: (name: string | null, numbers: Float64Array) => void): void {
  try {
    if (bytes !== null) unpack(bytes, (name, numbers, index) => visit(index === 0 ? null : name, numbers));
  } catch {
    // The other buckets stay readable.
  }
}

export function decodeBucket<Row>(table: Table<Row>, bytes: Buffer | null): Bucket<Row> {
  const bucket = { rows: new Map<string, Row>(), rest: table.empty() };
  visitBucket(bytes, (name, numbers) => {
    const row = table.decode([...numbers]);
    if (name === null) bucket.rest = row;
    else bucket.rows.set(name, row);
  });
  return bucket;
}

/** Returns the stored bytes of a bucket, or null if it does not exist. */
export function readBucket(
  redis: RedisPort,
  keys: HistoryKeys,
  { name }: Table<unknown>,
  { stepMs }: Resolution,
  number: number,
): Promise<Buffer | null> {
  return redis.commandBuffers('GET', keys.bucket(name, stepMs, number)) as Promise<Buffer | null>;
}

/** How many buckets are read at once. Between such reads, the process can do other work. */
const READ_AT_ONCE = 4;

/** Yields the stored bytes of `count` buckets, starting with number `first`. */
export async function* readBuckets(
  redis: RedisPort,
  keys: HistoryKeys,
  table: Table<unknown>,
  resolution: Resolution,
  { first, count }: { readonly first: number; readonly count: number },
): AsyncGenerator<Buffer | null> {
  for (let done = 0; done < count; done += READ_AT_ONCE) {
    const length = Math.min(READ_AT_ONCE, count - done);
    yield* await Promise.all(
      Array.from({ length }, (_, at) => readBucket(redis, keys, table, resolution, first + done + at)),
    );
  }
}
