/**
 * Splits one fetch into chunks, so that Redis can take the next while the worker decodes this one. Together they take
 * no more than a single call would, so the bounds on prefetch, bytes and the share of peers hold.
 */
import { MAX_CHUNK, MAX_CHUNK_BYTES, type Demand } from './demand.ts';

/**
 * Smaller chunks gain nothing. Chunks of 128 already arrive faster than 100 slots start them, so the prefetch buffer stays
 * full. Garbage collections then copy three times as much, which costs more than the saved calls.
 */
const CHUNK = 64;
/** Bounds the round trips of a large fetch, which matters if Redis is far away. */
const MAX_CHUNKS = 8;

export interface ChunkRequest extends Omit<Demand, 'max'> {
  /** The script stops popping once it has reached this many bytes. */
  readonly maxBytes: number;
}

export class ChunkPlan {
  readonly #size: number;
  #rest: ChunkRequest;

  constructor({ free, room, ahead }: Demand, maySplit: boolean) {
    this.#rest = { free: Math.min(free, MAX_CHUNK), room: Math.min(room, MAX_CHUNK), ahead, maxBytes: MAX_CHUNK_BYTES };
    const total = this.#rest.free + this.#rest.room;
    const chunks = maySplit ? Math.min(Math.ceil(total / CHUNK), MAX_CHUNKS) : 1;
    this.#size = Math.ceil(total / Math.max(chunks, 1));
  }

  get next(): ChunkRequest {
    const free = Math.min(this.#rest.free, this.#size);
    return { ...this.#rest, free, room: Math.min(this.#rest.room, this.#size - free) };
  }

  /** Records the reply to `next`. Returns true if another chunk is wanted, and the lists may have it. */
  advance(count: number, bytes: number): boolean {
    const { free, room, ahead, maxBytes } = this.#rest;
    const prefetched = Math.max(0, count - free);
    this.#rest = {
      free: free + prefetched - count,
      room: room - prefetched,
      ahead: ahead + prefetched,
      maxBytes: maxBytes - bytes,
    };
    return count >= this.#size && count < free + room && bytes < maxBytes;
  }
}
