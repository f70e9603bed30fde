/** The option `state` of lists and cursors. */
import { dumps, EncodedJson } from '../../../../protocol/serializers/json.ts';
import { tryOr } from '../../../../util/values/try-or.ts';
import type { StoredValue, StoredValues } from './stored-values.ts';

/** The fields of a checkpoint that have the state. */
export interface SavedState {
  readonly state?: unknown;
  readonly state_marks?: unknown;
}

/**
 * A copy of the caller's `state`, which all items can modify, and its snapshot after the last finished item. Only the
 * snapshot is saved, because a failed item may leave partial changes.
 */
export class SharedState<State> {
  readonly value: State;
  readonly #values: StoredValues;
  readonly #original: unknown;
  readonly #atStart: string | undefined;
  #snapshot: StoredValue;

  /** @throws EncodeError if the state cannot be stored. */
  constructor(values: StoredValues, original: unknown, { state: saved, state_marks: marks }: SavedState) {
    const given = saved ?? original;
    if (typeof given !== 'object' || given === null) {
      throw new TypeError('the option state must be an object or a list, which items can change');
    }
    this.#values = values;
    this.#snapshot = given === saved ? ({ text: dumps(saved), marks } as StoredValue) : values.encode(original);
    // Give the items a deep copy to modify. The caller's `state` option may be a module-level constant, and changes to
    // it would leak into other runs.
    this.value = values.decode(this.#snapshot) as State;
    this.#original = original;
    this.#atStart = this.#textOfOriginal();
  }

  get fields(): SavedState {
    return { state: new EncodedJson(this.#snapshot.text), state_marks: this.#snapshot.marks };
  }

  /** @throws TypeError if the item has changed the original, and so must not count as finished. */
  takeSnapshot(): void {
    const [snapshot, original] = [this.#values.encode(this.value), this.#textOfOriginal()];
    // An original that is kept equal to the copy loses nothing.
    if (original !== this.#atStart && original !== snapshot.text)
      throw new TypeError(
        'the object that was passed as the option state has changed, but only its copy is saved. Make every change to the third argument of (item, index, state). After the loop, use the state that the loop returns',
      );
    this.#snapshot = snapshot;
  }

  /** A saved state can be used although the original cannot be serialized. */
  #textOfOriginal(): string | undefined {
    return tryOr(() => this.#values.encode(this.#original).text, undefined);
  }
}
