/**
 * Collections for entries that come and go by the thousand each second.
 *
 * A plain Map or Set replaces its table as entries are deleted. Once one table is in V8's old generation, its successors
 * end up there too, and each dead table keeps its entries alive until a full collection. Every finished task would be
 * promoted that way. These classes copy their entries into a new Map from time to time, whose tables die young.
 *
 * A loop over one may still see an entry that was deleted during the loop.
 */
const MIN_DELETIONS = 256;

export class TransientMap<Key, Value> {
  #map = new Map<Key, Value>();
  #deletions = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  set(key: Key, value: Value): void {
    this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    if (!this.#map.delete(key)) return false;
    if ((this.#deletions += 1) >= Math.max(MIN_DELETIONS, this.#map.size)) {
      this.#map = new Map(this.#map);
      this.#deletions = 0;
    }
    return true;
  }

  entries(): Iterable<[Key, Value]> {
    return this.#map.entries();
  }

  /** Iterates over the values, in the order of their insertion. */
  [Symbol.iterator](): Iterator<Value> {
    return this.#map.values();
  }
}

export class TransientSet<Value> extends TransientMap<Value, Value> {
  add(value: Value): void {
    this.set(value, value);
  }
}

/**
 * Returns a copy of an object literal, for one that waits in the prefetch buffer or for Redis. If most objects of a
 * literal once survive a collection, V8 allocates all later ones in its old generation (pretenuring), where they keep
 * finished tasks alive. It does not track copies. `celeriac worker` turns that off, but a worker in an app's process must not.
 * Use it for at most four kinds of objects: with a fifth, V8 takes five times as long for each copy.
 */
export function transient<Value extends object>(literal: Value): Value {
  return { ...literal };
}
