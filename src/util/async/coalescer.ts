/**
 * Hands items on together: all of one turn of the event loop, and then what came while the call before was under way. As
 * Batcher, without an answer for each: where thousands come a second, a promise for each of them tells.
 */
export class Gathering<Item> {
  readonly #mostItems: number;
  readonly #run: (items: readonly Item[]) => Promise<void>;
  #items: Item[] = [];
  #done: Promise<void> | undefined;

  /** @param run - one call at a time, in order; must not reject. */
  constructor(mostItems: number, run: (items: readonly Item[]) => Promise<void>) {
    this.#mostItems = mostItems;
    this.#run = run;
  }

  add(item: Item): void {
    this.#items.push(item);
    this.#done ??= this.#handOn();
  }

  /** Settles when nothing waits and nothing is under way. */
  async idle(): Promise<void> {
    while (this.#done !== undefined) await this.#done;
  }

  async #handOn(): Promise<void> {
    await new Promise(setImmediate);
    while (this.#items.length > 0) await this.#run(this.#items.splice(0, this.#mostItems));
    this.#done = undefined;
  }
}
