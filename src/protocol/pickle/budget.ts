/**
 * Limits the memory for the value of a pickle. One byte can create a container, and two can repeat a large value, so a
 * small pickle could otherwise exhaust the heap.
 */
import { DecodeMemory } from '../values/decode-memory.ts';
import { UnsupportedValueError } from '../values/unsupported-value.ts';

const BASE_BYTES = 64 * 1024 * 1024;
/** JSON needs up to 21 bytes of memory for each of its bytes, and a pickle of the same value can be a third shorter. */
const BYTES_PER_INPUT_BYTE = 32;

export class Budget {
  readonly memory = new DecodeMemory();
  #left: number;

  constructor(inputBytes: number) {
    this.#left = BASE_BYTES + BYTES_PER_INPUT_BYTE * inputBytes;
    // Its strings are copied into the heap.
    this.memory.reserve(inputBytes);
  }

  /** @throws DecodeError if the budget is used up */
  spend(bytes: number, onWhat: 'objects' | 'copies'): void {
    this.#left -= bytes;
    this.memory.reserve(bytes);
    if (this.#left >= 0) return;
    throw new UnsupportedValueError(
      onWhat === 'copies'
        ? 'the pickle is too large when its shared values are written out'
        : 'the pickle has too many objects for its size: reading it would need too much memory',
    );
  }
}
