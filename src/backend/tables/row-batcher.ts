/**
 * Batches operations on rows without letting one row fail or delay the others. If the database refuses a batch or finds
 * one of its rows locked, the operations run alone, outside the queue of batches. Those on one row keep their order.
 */
import { Batcher, type BatcherOptions } from '../../util/async/batcher.ts';
import { errorKindOf } from '../sql/driver.ts';

export interface RowBatcherOptions<Item, Result> extends Omit<BatcherOptions<Item, Result>, 'run'> {
  readonly keyOf: (item: Item) => string;
  /** Processes a batch, and returns one result per item. It must not wait for a locked row. */
  readonly runBatch: (items: readonly Item[]) => Promise<readonly Result[]>;
  /** Processes one item. It may wait for its row. */
  readonly runAlone: (item: Item) => Promise<Result>;
}

export class RowBatcher<Item, Result> {
  readonly #options: RowBatcherOptions<Item, Result>;
  readonly #batcher: Batcher<Item, Result | Promise<Result>>;
  /** For each row with operations that run alone, a promise that resolves when the last of them has finished. */
  readonly #alone = new Map<string, Promise<void>>();

  constructor(options: RowBatcherOptions<Item, Result>) {
    this.#options = options;
    this.#batcher = new Batcher({ ...options, run: (items) => this.#run(items) });
  }

  async add(item: Item): Promise<Result> {
    return this.#batcher.add(item);
  }

  /** Returns a promise for each item that runs alone, so that the next batch does not wait for it. */
  async #run(items: readonly Item[]): Promise<(Result | Promise<Result>)[]> {
    const { keyOf, runBatch } = this.#options;
    const isBatched = items.map((item) => !this.#alone.has(keyOf(item)));
    const batch = items.filter((_, at) => isBatched[at]);
    let results: readonly Result[];
    try {
      results = batch.length === 0 ? [] : await runBatch(batch);
    } catch (error) {
      const kind = errorKindOf(error);
      if (kind !== 'refused' && kind !== 'locked') throw error;
      return items.map((item) => this.#runAlone(item));
    }
    let next = 0;
    return items.map((item, at) => (isBatched[at] === true ? (results[next++] as Result) : this.#runAlone(item)));
  }

  #runAlone(item: Item): Promise<Result> {
    const { keyOf, runAlone } = this.#options;
    const key = keyOf(item);
    const running = (this.#alone.get(key) ?? Promise.resolve()).then(() => runAlone(item));
    const forget = (): void => {
      if (this.#alone.get(key) === finished) this.#alone.delete(key);
    };
    const finished = running.then(forget, forget);
    this.#alone.set(key, finished);
    return running;
  }
}
