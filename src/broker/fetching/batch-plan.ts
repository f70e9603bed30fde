/**
 * Splits one fetch into batches, so that Redis can take the next while the worker decodes this one. Together they take
 * no more than a single call would, so the bounds on prefetch, bytes and the share of peers hold.
 */
import { MAX_BATCH, MAX_BATCH_BYTES, type Demand } from './demand.ts';

/**
 * Smaller batches gain nothing. Much larger ones arrive faster than 100 slots start them, and then live
 * long enough in the prefetch buffer to reach V8's old generation.
 */
const BATCH = 64;
/** Bounds the round trips of a large fetch, which matters if Redis is far away. */
const MAX_BATCHES = 8;

export interface BatchRequest extends Omit<Demand, 'max'> {
  readonly maxBytes: number;
}

export class BatchPlan {
  readonly #size: number;
  #rest: BatchRequest;

  constructor({ free, room, ahead }: Demand, maySplit: boolean) {
    this.#rest = { free: Math.min(free, MAX_BATCH), room: Math.min(room, MAX_BATCH), ahead, maxBytes: MAX_BATCH_BYTES };
    const total = this.#rest.free + this.#rest.room;
    const batches = maySplit ? Math.min(Math.ceil(total / BATCH), MAX_BATCHES) : 1;
    this.#size = Math.ceil(total / Math.max(batches, 1));
  }

  get next(): BatchRequest {
    const free = Math.min(this.#rest.free, this.#size);
    return { ...this.#rest, free, room: Math.min(this.#rest.room, this.#size - free) };
  }

  /** Records the reply to `next`. Returns true if another batch is wanted, and the lists may have it. */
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
