/**
 * Collects the items that are added during one event loop iteration and processes them in one call, with a limit on
 * concurrent calls. New items accumulate while calls are in flight, so chunks grow with the load, and an idle system
 * has no added delay.
 */

export interface ChunkerOptions<Item, Result> {
  readonly maxItems: number;
  /** Maximum number of concurrent calls. Use 1 to preserve the order of chunks. @defaultValue 2 */
  readonly maxInFlight?: number;
  /** Returns the size of an item. A chunk is closed before its total size would exceed `maxBytes`. */
  readonly weigh?: (item: Item) => number;
  readonly maxBytes?: number;
  /** Processes a chunk. Resolves to one result per item, in order. An Error as a result rejects only that item. */
  readonly run: (items: Item[]) => Promise<(Result | Error)[]>;
}

interface Waiting<Item, Result> {
  readonly item: Item;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: Error) => void;
}

export class Chunker<Item, Result> {
  readonly #options: ChunkerOptions<Item, Result>;
  #waiting: Waiting<Item, Result>[] = [];
  #inFlight = 0;
  #scheduled = false;
  #idleListeners: (() => void)[] = [];

  constructor(options: ChunkerOptions<Item, Result>) {
    this.#options = options;
  }

  get isIdle(): boolean {
    return this.#inFlight === 0 && this.#waiting.length === 0;
  }

  add(item: Item): Promise<Result> {
    return new Promise<Result>((resolve, reject) => {
      this.#waiting.push({ item, resolve, reject });
      this.#schedule();
    });
  }

  /** Resolves when no items are queued and no calls are in flight. */
  async idle(): Promise<void> {
    if (this.isIdle) return;
    await new Promise<void>((resolve) => this.#idleListeners.push(resolve));
  }

  #schedule(): void {
    if (this.#scheduled || this.#inFlight >= (this.#options.maxInFlight ?? 2)) return;
    this.#scheduled = true;
    // Flush with setImmediate, which runs after all I/O callbacks of this event loop iteration, so that the items they
    // add share one chunk. A microtask would run after the first callback, and produce many small chunks.
    setImmediate(() => {
      this.#scheduled = false;
      this.#flush();
    });
  }

  #flush(): void {
    while (this.#waiting.length > 0 && this.#inFlight < (this.#options.maxInFlight ?? 2)) {
      void this.#runChunk(this.#nextChunk());
    }
  }

  #nextChunk(): Waiting<Item, Result>[] {
    const { maxItems, maxBytes, weigh } = this.#options;
    let count = Math.min(maxItems, this.#waiting.length);
    if (maxBytes !== undefined && weigh !== undefined) {
      let bytes = 0;
      for (let i = 0; i < count; i += 1) {
        bytes += weigh((this.#waiting[i] as Waiting<Item, Result>).item);
        if (bytes > maxBytes && i > 0) count = i;
      }
    }
    if (count === this.#waiting.length) {
      const all = this.#waiting;
      this.#waiting = [];
      return all;
    }
    return this.#waiting.splice(0, count);
  }

  async #runChunk(chunk: Waiting<Item, Result>[]): Promise<void> {
    this.#inFlight += 1;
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
      if (this.#waiting.length > 0) this.#schedule();
      else if (this.#inFlight === 0) {
        const listeners = this.#idleListeners;
        this.#idleListeners = [];
        for (const listener of listeners) listener();
      }
    }
  }
}
