/**
 * Passes items to a callback in chunks: first the items from one event loop iteration, then those that arrived during
 * the previous call. Unlike Chunker, it creates no promise per item, which is a measurable cost at thousands of items
 * per second.
 */
export class Coalescer<Item> {
  readonly #maxItems: number;
  readonly #run: (items: readonly Item[]) => Promise<void>;
  #items: Item[] = [];
  #done: Promise<void> | undefined;

  /** @param run - processes a chunk. Calls are sequential and in order. Must not reject. */
  constructor(maxItems: number, run: (items: readonly Item[]) => Promise<void>) {
    this.#maxItems = maxItems;
    this.#run = run;
  }

  add(item: Item): void {
    this.#items.push(item);
    this.#done ??= this.#flush();
  }

  /** Resolves when no items are queued and no call is in flight. */
  async idle(): Promise<void> {
    while (this.#done !== undefined) await this.#done;
  }

  async #flush(): Promise<void> {
    await new Promise(setImmediate);
    while (this.#items.length > 0) await this.#run(this.#items.splice(0, this.#maxItems));
    this.#done = undefined;
  }
}
