/**
 * Collects the items that are added during one event loop iteration and processes them in one call, with a limit on
 * concurrent calls. New items accumulate while calls are in flight, so chunks grow with the load, and an idle system
 * has no added delay.
 */
import { transient } from '../values/transient.ts';

export interface ChunkerOptions<Item, Result> {
  readonly maxItems: number;
  /** Maximum number of concurrent calls. Use 1 to preserve the order of chunks. @defaultValue 2 */
  readonly maxInFlight?: number;
  /** Returns the size of an item. A chunk is closed before its total size would exceed `maxBytes`. */
  readonly weigh?: (item: Item) => number;
  readonly maxBytes?: number;
  /**
   * Starts a chunk as soon as items of this total size are waiting, so that it is processed while the caller prepares
   * further items. Up to `maxInFlight` such calls come on top of that limit, so they never cost the remaining items a
   * round trip. @defaultValue wait for the end of the event loop iteration
   */
  readonly startAtBytes?: number;
  /** Processes a chunk. Resolves to one result per item, in order. An Error as a result rejects only that item. */
  readonly run: (items: Item[]) => Promise<(Result | Error)[]>;
}

interface Waiting<Item, Result> {
  readonly item: Item;
  readonly bytes: number;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: Error) => void;
}

export class Chunker<Item, Result> {
  readonly #options: ChunkerOptions<Item, Result>;
  readonly #maxInFlight: number;
  #waiting: Waiting<Item, Result>[] = [];
  #waitingBytes = 0;
  #inFlight = 0;
  /** The calls in flight that `startAtBytes` has started. */
  #earlyInFlight = 0;
  #scheduled = false;
  #idleListeners: (() => void)[] = [];

  constructor(options: ChunkerOptions<Item, Result>) {
    this.#options = options;
    this.#maxInFlight = options.maxInFlight ?? 2;
  }

  get isIdle(): boolean {
    return this.#inFlight === 0 && this.#waiting.length === 0;
  }

  add(item: Item): Promise<Result> {
    return new Promise<Result>((resolve, reject) => {
      const { weigh, startAtBytes = Infinity } = this.#options;
      const bytes = weigh?.(item) ?? 0;
      this.#waiting.push(transient({ item, bytes, resolve, reject }));
      this.#waitingBytes += bytes;
      if (this.#waitingBytes >= startAtBytes && this.#inFlight < this.#maxInFlight)
        void this.#runChunk(this.#nextChunk(), true);
      this.#schedule();
    });
  }

  /** Resolves when no items are queued and no calls are in flight. */
  async idle(): Promise<void> {
    if (this.isIdle) return;
    await new Promise<void>((resolve) => this.#idleListeners.push(resolve));
  }

  get #canStart(): boolean {
    return this.#waiting.length > 0 && this.#inFlight - this.#earlyInFlight < this.#maxInFlight;
  }

  #schedule(): void {
    if (this.#scheduled || !this.#canStart) return;
    this.#scheduled = true;
    // Flush with setImmediate, which runs after all I/O callbacks of this event loop iteration, so that the items they
    // add share one chunk. A microtask would run after the first callback, and produce many small chunks.
    setImmediate(() => {
      this.#scheduled = false;
      while (this.#canStart) void this.#runChunk(this.#nextChunk());
    });
  }

  #nextChunk(): Waiting<Item, Result>[] {
    const { maxItems, maxBytes = Infinity } = this.#options;
    let [count, chunkBytes] = [0, 0];
    for (const { bytes } of this.#waiting) {
      if (count === maxItems || (count > 0 && chunkBytes + bytes > maxBytes)) break;
      count += 1;
      chunkBytes += bytes;
    }
    this.#waitingBytes -= chunkBytes;
    if (count === this.#waiting.length) {
      const all = this.#waiting;
      this.#waiting = [];
      return all;
    }
    return this.#waiting.splice(0, count);
  }

  async #runChunk(chunk: Waiting<Item, Result>[], isEarly = false): Promise<void> {
    this.#inFlight += 1;
    if (isEarly) this.#earlyInFlight += 1;
    try {
      const results = await this.#options.run(chunk.map((waiting) => waiting.item));
      chunk.forEach((waiting, i) => {
        const result = results[i];
        if (result instanceof Error) waiting.reject(result);
        else waiting.resolve(result as Result);
      });
    } catch (error) {
      const reason = error instanceof Error ? error : new Error(String(error));
      for (const waiting of chunk) waiting.reject(reason);
    } finally {
      this.#inFlight -= 1;
      if (isEarly) this.#earlyInFlight -= 1;
      if (this.#waiting.length > 0) this.#schedule();
      else if (this.#inFlight === 0) {
        const listeners = this.#idleListeners;
        this.#idleListeners = [];
        for (const listener of listeners) listener();
      }
    }
  }
}
