/**
 * Refuses content whose decoded value would not fit into the heap. A byte or two can make a container, so a message of a
 * few kilobytes could otherwise end the process, with every task that runs in it.
 */
import { maxParsableBytes } from '../../util/system/heap.ts';
import { indexOfKey, MIN_SPARSE_INDEX } from './own-property.ts';
import { UnsupportedValueError } from './unsupported-value.ts';

const MIB = 2 ** 20;
/** Every heap has room for this much, so an ordinary message never reads the heap's statistics. */
const ALWAYS_FREE = 8 * MIB;
/** A text and its value may take twice the parsable size. This is less than 2, to leave room for errors in the estimates. */
const TIMES_PARSABLE = 1.6;

/** Approximate sizes in V8, in bytes, with the reference from the parent. */
export const Size = { scalar: 8, text: 24, list: 56, dict: 64, object: 128, set: 224 } as const;
const ENTRY_BYTES = 56;
const SLOT_BYTES = 12;
/** However its keys are added, an object with more is a hash table. */
const MAX_SHAPED_KEYS = 127;
/** A smaller value is not worth the search for shared keys. */
const MIN_SHARING_BYTES = 64 * 1024;
const MAX_SHAPES = 10_000;

/** The keys that an object has so far. As in V8, objects with the same keys in the same order share them. */
export interface Shape {
  readonly keys: number;
  readonly hasIndex: boolean;
  /** By the next key. All indexes count as one key, because they are stored apart. */
  next?: Map<string | null, Shape>;
}

/** Counts the memory that one decoding needs. */
export class DecodeMemory {
  #needed = 0;
  #limit: number | undefined;
  #empty: Shape = { keys: 0, hasIndex: false };
  #shapes = 0;

  /**
   * Counts an object's next key, without its value, and returns the object's new shape.
   * @param before - undefined for its first key
   * @param maxKeys - above this number of keys, the object is a hash table
   */
  reserveKey(key: string, before: Shape | undefined, maxKeys = MAX_SHAPED_KEYS): Shape | undefined {
    if (this.#needed < MIN_SHARING_BYTES) return undefined;
    const shape = before ?? this.#empty;
    const index = indexOfKey(key);
    if (index >= 0 && shape.hasIndex) {
      this.reserve(index < MIN_SPARSE_INDEX ? SLOT_BYTES : ENTRY_BYTES);
      return shape;
    }
    if (index >= 0) this.reserve(Size.object + Size.text + (index < MIN_SPARSE_INDEX ? index * SLOT_BYTES : 0));
    else if (shape.keys >= maxKeys) this.reserve(shape.keys === maxKeys ? maxKeys * ENTRY_BYTES : ENTRY_BYTES);
    return (shape.next ??= new Map<string | null, Shape>()).getOrInsertComputed(index < 0 ? key : null, () => {
      this.reserve((shape.keys < maxKeys ? Size.object : 0) + Size.text + key.length);
      if ((this.#shapes += 1) % MAX_SHAPES === 0) this.#empty = { keys: 0, hasIndex: false };
      return { keys: shape.keys + Number(index < 0), hasIndex: shape.hasIndex || index >= 0 };
    });
  }

  /** Call it before the memory is taken. @throws DecodeError */
  reserve(bytes: number): void {
    this.#needed += bytes;
    if (this.#needed <= ALWAYS_FREE) return;
    this.#limit ??= TIMES_PARSABLE * maxParsableBytes();
    if (this.#needed <= this.#limit) return;
    const error = new UnsupportedValueError(
      `decoding it needs more than the ${Math.round(this.#limit / MIB)} MiB that this heap has for it. Send less data, or give the process a larger heap`,
    );
    // Until its stack is read, an error refers to the decoder, and so to all that it has built.
    Reflect.get(error, 'stack');
    throw error;
  }
}
