/**
 * Combines operations on rows without letting one row fail or delay the others. If the database refuses a chunk or finds
 * one of its rows locked, the operations run alone, outside the queue of chunks. Those on one row keep their order.
 */
import { Chunker, type ChunkerOptions } from '../../util/async/chunker.ts';
import { errorKindOf } from '../sql/driver.ts';

export interface RowChunkerOptions<Item, Result> extends Omit<ChunkerOptions<Item, Result>, 'run'> {
  readonly keyOf: (item: Item) => string;
  /** Processes a chunk, and returns one result per item. It must not wait for a locked row. */
  readonly runChunk: (items: readonly Item[]) => Promise<readonly Result[]>;
  /** Processes one item. It may wait for its row. */
  readonly runAlone: (item: Item) => Promise<Result>;
}

export class RowChunker<Item, Result> {
  readonly #options: RowChunkerOptions<Item, Result>;
  readonly #chunker: Chunker<Item, Result | Promise<Result>>;
  /** For each row with operations that run alone, a promise that resolves when the last of them has finished. */
  readonly #alone = new Map<string, Promise<void>>();

  constructor(options: RowChunkerOptions<Item, Result>) {
    this.#options = options;
    this.#chunker = new Chunker({ ...options, run: (items) => this.#run(items) });
  }

  async add(item: Item): Promise<Result> {
    return this.#chunker.add(item);
  }

  /** Returns a promise for each item that runs alone, so that the next chunk does not wait for it. */
  async #run(items: readonly Item[]): Promise<(Result | Promise<Result>)[]> {
    const { keyOf, runChunk } = this.#options;
    const isInChunk = items.map((item) => !this.#alone.has(keyOf(item)));
    const chunk = items.filter((_, at) => isInChunk[at]);
    let results: readonly Result[];
    try {
      results = chunk.length === 0 ? [] : await runChunk(chunk);
    } catch (error) {
      const kind = errorKindOf(error);
      if (kind !== 'refused' && kind !== 'locked') throw error;
      return items.map((item) => this.#runAlone(item));
    }
    let next = 0;
    return items.map((item, at) => (isInChunk[at] === true ? (results[next++] as Result) : this.#runAlone(item)));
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
