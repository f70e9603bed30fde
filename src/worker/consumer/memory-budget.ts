/**
 * Decides how many messages the worker can hold. A request counts with its raw message and its decoded body until it has
 * left the worker: while it passes the gates, waits, runs, and has its result stored. Differs from Celery, which limits
 * only the number of messages.
 *
 *   held                  the worker
 *   half of the budget    stops prefetching, also for `rate_limit`
 *   the budget            stops fetching, even for free slots
 *   1.5 times the budget  requeues the rest of a chunk without decoding it
 *
 * The last step is needed because only decoding shows the size of a body. A worker that holds nothing takes a message
 * of any size.
 */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { Logger } from '../../log.ts';
import type { TaskBody } from '../../protocol/task-message.ts';
import type { Background } from '../../util/async/background.ts';
import { estimateBytes, freeHeapBytes, heapLimitBytes } from '../../util/system/heap.ts';
import { memoryLimit } from '../../util/system/memory-limit.ts';
import type { Request } from '../request/request.ts';
import type { WorkerFeature } from '../settling/features.ts';

const MIB = 2 ** 20;
/** The rest of the heap is for handlers, for garbage, and for the chunk that exceeds the budget. */
const SHARE_OF_HEAP = 1 / 4;
/** This is half of the heap's share, because a heap grows to twice its live data. */
const SHARE_OF_MEMORY = 1 / 8;
const MIN_BUDGET_BYTES = 4 * MIB;
const REQUEUE_FACTOR = 1.5;
/** Uncompressed messages below this size are not counted. The limits on their number are enough. */
const SMALL_BYTES = 4096;
/** Each message shrinks the expected size by this factor, unless it is larger. */
const DECAY = 0.95;

const memoryBytes = (): number => Math.min(memoryLimit() ?? Infinity, totalmem());

/** Returns the budget in bytes for a worker that has loaded its app. */
export function budgetBytes(
  pool: string,
  freeHeap = freeHeapBytes(),
  freeMemory = memoryBytes() - process.memoryUsage.rss(),
): number {
  // A child decodes its own copy of the message, in its own heap.
  const copies = pool === 'prefork' || pool === 'threads' ? 2 : 1;
  return Math.max(MIN_BUDGET_BYTES, Math.min(freeHeap * SHARE_OF_HEAP, (freeMemory * SHARE_OF_MEMORY) / copies));
}

export interface MemoryBudgetOptions {
  readonly maxBytes: number;
  readonly logger: Logger;
  readonly background: Background;
  readonly isBroadcast: (delivery: Delivery) => boolean;
  readonly whenDelivered: () => Promise<void>;
  /** Returns requests to the front of their lists, in order, and releases their permits. */
  readonly requeue: (requests: readonly Request[]) => Promise<void>;
  /** Called when `room` may have grown. */
  readonly changed: () => void;
}

type ReadBody = () => TaskBody | Promise<TaskBody>;

export class MemoryBudget implements WorkerFeature {
  readonly #options: MemoryBudgetOptions;
  #limits: { readonly heap: number; readonly memory: number } | undefined;
  #heldBytes = 0;
  /** The size that the next messages are expected to have. */
  #expectedBytes = 0;
  /** Set while bodies are decompressed asynchronously. Resolves after the last one. */
  #decoding: Promise<void> | undefined;
  /** The requests that did not fit. Set until they are back in Redis, so that no later message overtakes them. */
  #refused: Request[] | undefined;
  #hasWarned = false;

  constructor(options: MemoryBudgetOptions) {
    this.#options = options;
  }

  /** The number of messages that may be fetched now. Infinity while messages are small. */
  get room(): number {
    return this.#roomBelow(this.#options.maxBytes);
  }

  /** The number of messages that may be fetched without a free slot. */
  get prefetchRoom(): number {
    return this.#roomBelow(this.#options.maxBytes / 2);
  }

  get isHalfFull(): boolean {
    return this.#heldBytes >= this.#options.maxBytes / 2;
  }

  /** True if more than half of the budget, the heap and the memory is free. The last two include what handlers hold. */
  get isAmple(): boolean {
    const { heap, memory } = (this.#limits ??= { heap: heapLimitBytes(), memory: memoryBytes() });
    return !this.isHalfFull && getHeapStatistics().used_heap_size < heap / 2 && process.memoryUsage.rss() < memory / 2;
  }

  /**
   * Decodes the body of a new request and counts it, or requeues its message and returns false. Bodies are decoded one
   * at a time, in order. Returns a promise only while decompression is asynchronous.
   */
  load(request: Request, read: ReadBody): boolean | Promise<boolean> {
    const loaded = this.#decoding?.then(() => this.#load(request, read)) ?? this.#load(request, read);
    if (typeof loaded === 'boolean') return loaded;
    const done = (): void => {
      if (this.#decoding !== decoding) return;
      this.#decoding = undefined;
      this.#options.changed();
    };
    const decoding = loaded.then(done, done);
    this.#decoding = decoding;
    return loaded;
  }

  /** Counts a request with its present message and body. */
  count(request: Request): void {
    const { delivery, body } = request;
    const { length } = delivery.raw;
    const isSmall = length < SMALL_BYTES && !body.isRewritten && !delivery.decode().headers['compression'];
    // A delivery keeps its raw message, and needs as much again whenever its envelope is decoded.
    const bytes = isSmall ? 0 : 2 * length + estimateBytes(body, this.#options.maxBytes * REQUEUE_FACTOR);
    this.#heldBytes += bytes - request.heldBytes;
    request.heldBytes = bytes;
    this.#expectedBytes = Math.max(bytes, Math.floor(this.#expectedBytes * DECAY));
  }

  left(request: Request): void {
    if (request.heldBytes === 0) return;
    this.#heldBytes -= request.heldBytes;
    request.heldBytes = 0;
    this.#options.changed();
  }

  /** Called when a slot stays free. Logs once if the budget is the reason. */
  warnIfFull(): void {
    const { maxBytes, logger } = this.#options;
    if (this.#hasWarned || this.#heldBytes < maxBytes) return;
    this.#hasWarned = true;
    logger.warn(
      `This worker is holding back: its tasks' messages and arguments fill the ${Math.round(maxBytes / MIB)} MiB that it ` +
        'can spare, so further tasks wait in Redis although slots are free. To run more at once, give it more memory ' +
        '(the container, --max-old-space-size) or send smaller arguments. This is logged once',
    );
  }

  #roomBelow(maxBytes: number): number {
    if (this.#heldBytes >= maxBytes || this.#decoding !== undefined || this.#refused !== undefined) return 0;
    return Math.ceil((maxBytes - this.#heldBytes) / this.#expectedBytes);
  }

  #load(request: Request, read: ReadBody): boolean | Promise<boolean> {
    const { maxBytes, isBroadcast, background } = this.#options;
    const fits = this.#refused === undefined && this.#heldBytes < maxBytes * REQUEUE_FACTOR;
    // A broadcast cannot wait in Redis.
    if (fits || isBroadcast(request.delivery)) {
      const body = read();
      return body instanceof Promise ? body.then((decoded) => this.#keep(request, decoded)) : this.#keep(request, body);
    }
    if (this.#refused === undefined) {
      this.#refused = [];
      background.run('requeuing messages that do not fit into memory', this.#requeue(this.#refused));
    }
    this.#refused.push(request);
    return false;
  }

  #keep(request: Request, body: TaskBody): true {
    request.body = body;
    this.count(request);
    return true;
  }

  async #requeue(refused: Request[]): Promise<void> {
    try {
      // Wait for the rest of the fetch, because only a single call keeps its order.
      await this.#options.whenDelivered();
      await this.#decoding;
      while (refused.length > 0) await this.#options.requeue(refused.splice(0));
    } finally {
      this.#refused = undefined;
      this.#options.changed();
    }
  }
}
