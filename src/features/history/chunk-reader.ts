/** Reads a stream of chunks, each entry once. */
import type { RedisPort } from '../../redis/base/port.ts';
import { decodeChunk, type Chunk } from './chunk.ts';

const PAGE = 50;

/** Returns the timestamp of a stream entry id, in Unix milliseconds. */
const timeOf = (entryId: string): number => Number.parseInt(entryId, 10);

export class ChunkReader {
  readonly #redis: RedisPort;
  readonly #key: string;
  readonly #aboutId: string | undefined;
  #lastEntry: string | null = null;

  /** @param aboutId - as for `decodeChunk` */
  constructor(redis: RedisPort, key: string, aboutId?: string) {
    this.#redis = redis;
    this.#key = key;
    this.#aboutId = aboutId;
  }

  /** Returns the time of the oldest entry in Unix milliseconds, or null if the stream is empty. */
  async oldestMs(): Promise<number | null> {
    const [oldest] = await this.#read('-', 1);
    return oldest === undefined ? null : timeOf(oldest.id);
  }

  /** Passes each new chunk to `add`, with the time of its entry. Must not be called concurrently. */
  async readNew(add: (chunk: Chunk, entryMs: number) => void): Promise<void> {
    for (let isMore = true; isMore;) {
      const entries = await this.#read(this.#lastEntry === null ? '-' : `(${this.#lastEntry}`, PAGE);
      for (const { id, bytes } of entries) {
        add(decodeChunk(bytes, this.#aboutId), timeOf(id));
        this.#lastEntry = id;
      }
      isMore = entries.length === PAGE;
    }
  }

  async #read(from: string, count: number): Promise<{ id: string; bytes: Buffer }[]> {
    const reply = await this.#redis.commandBuffers('XRANGE', this.#key, from, '+', 'COUNT', count);
    return (reply as [Buffer, Buffer[]][]).map(([id, fields]) => ({
      id: id.toString(),
      bytes: fields[3] ?? Buffer.alloc(0),
    }));
  }
}
