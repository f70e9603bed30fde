/** Lets concurrent callers with the same key share one call. Nothing is kept once that call has settled. */
export class SingleFlight<T> {
  readonly #calls = new Map<string, Promise<T>>();

  run(key: string, load: () => Promise<T>): Promise<T> {
    return this.#calls.getOrInsertComputed(key, () => load().finally(() => this.#calls.delete(key)));
  }
}
