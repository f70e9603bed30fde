/**
 * Refuses content whose decoded value would not fit into the heap. A byte or two can make a container, so a message of a
 * few kilobytes could otherwise end the process, with every task that runs in it.
 */
import { maxParsableBytes } from '../../util/system/heap.ts';
import { UnsupportedValueError } from './unsupported-value.ts';

const MIB = 2 ** 20;
/** Every heap has room for this much, so an ordinary message never reads the heap's statistics. */
const ALWAYS_FREE = 8 * MIB;
/** A text and its value may take twice the parsable size. This is less than 2, to leave room for errors in the estimates. */
const TIMES_PARSABLE = 1.6;

/** Approximate sizes in V8, in bytes, with the reference from the parent. */
export const Size = { scalar: 8, text: 24, list: 56, dict: 64, object: 128, set: 224 } as const;

/** Counts the memory that one decoding needs. */
export class DecodeMemory {
  #needed = 0;
  #limit: number | undefined;

  /** Call it before the memory is taken. @throws DecodeError */
  reserve(bytes: number): void {
    this.#needed += bytes;
    if (this.#needed <= ALWAYS_FREE) return;
    this.#limit ??= TIMES_PARSABLE * maxParsableBytes();
    if (this.#needed <= this.#limit) return;
    throw new UnsupportedValueError(
      `decoding it needs more than the ${Math.round(this.#limit / MIB)} MiB that this heap has for it. Send less data, or give the process a larger heap`,
    );
  }
}
