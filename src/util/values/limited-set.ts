/**
 * A set of ids with a maximum size and an expiry time. When the set is full, the oldest ids are evicted. Times are in
 * seconds, from the clock that the caller provides. Counterpart: celery/utils/collections.py LimitedSet, 5.6.3.
 */
export class LimitedSet {
  readonly maxSize: number;
  readonly expiresSeconds: number;
  readonly #now: () => number;
  // A Map preserves insertion order, so the oldest id is first. Adding an id again moves it to the end.
  readonly #addedAt = new Map<string, number>();

  constructor(maxSize: number, expiresSeconds: number, now: () => number) {
    this.maxSize = maxSize;
    this.expiresSeconds = expiresSeconds;
    this.#now = now;
  }

  get size(): number {
    return this.#addedAt.size;
  }

  add(id: string, addedAt = this.#now()): void {
    this.#addedAt.delete(id);
    this.#addedAt.set(id, addedAt);
    this.purge();
  }

  has(id: string): boolean {
    const addedAt = this.#addedAt.get(id);
    return addedAt !== undefined && addedAt + this.expiresSeconds > this.#now();
  }

  delete(id: string): void {
    this.#addedAt.delete(id);
  }

  purge(): void {
    const expired = this.#now() - this.expiresSeconds;
    for (const [id, addedAt] of this.#addedAt) {
      if (this.#addedAt.size <= this.maxSize && addedAt > expired) return;
      this.#addedAt.delete(id);
    }
  }

  /** Yields each id with the time at which it was added, oldest first. */
  *entries(): IterableIterator<[string, number]> {
    this.purge();
    yield* this.#addedAt.entries();
  }

  *[Symbol.iterator](): IterableIterator<string> {
    this.purge();
    yield* this.#addedAt.keys();
  }
}
