/** Reads a stream of compressed chunks, each entry once. A chunk is the value of an entry's last field. */
import type { RedisPort } from '../../redis/base/port.ts';

const PAGE = 50;

/** Returns the timestamp of a stream entry id, in Unix milliseconds. */
const timeOf = (entryId: string): number => Number.parseInt(entryId, 10);

export class ChunkReader {
  readonly #redis: RedisPort;
  readonly #key: string;
  #lastEntry: string | null = null;

  constructor(redis: RedisPort, key: string) {
    this.#redis = redis;
    this.#key = key;
  }

  /** Returns the time of the oldest entry in Unix milliseconds, or null if the stream is empty. */
  async oldestMs(): Promise<number | null> {
    const [oldest] = await this.#read('-', 1);
    return oldest === undefined ? null : timeOf(oldest.id);
  }

  /** Passes each new chunk to `add`, with the time of its entry. Must not be called concurrently. */
  async readNew(add: (chunk: Buffer, entryMs: number) => void): Promise<void> {
    for (let isMore = true; isMore;) {
      const entries = await this.#read(this.#lastEntry === null ? '-' : `(${this.#lastEntry}`, PAGE);
      for (const { id, bytes } of entries) {
        add(bytes, timeOf(id));
        this.#lastEntry = id;
      }
      isMore = entries.length === PAGE;
    }
  }

  async #read(from: string, count: number): Promise<{ id: string; bytes: Buffer }[]> {
    const reply = await this.#redis.commandBuffers('XRANGE', this.#key, from, '+', 'COUNT', count);
    return (reply as [Buffer, Buffer[]][]).map(([id, fields]) => ({
      id: id.toString(),
      bytes: fields.at(-1) ?? Buffer.alloc(0),
    }));
  }
}
