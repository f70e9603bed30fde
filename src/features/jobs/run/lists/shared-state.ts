/** The option `state` of lists and cursors. */
import { dumps, EncodedJson, loads } from '../../../../protocol/serializers/json.ts';

/**
 * The caller's `state` object, which all items can modify, and its snapshot after the last finished item. Only the
 * snapshot is saved, because a failed item may leave partial changes.
 */
export class SharedState<State> {
  readonly value: State;
  #text: string;

  /** @throws EncodeError if the state cannot be serialized as JSON. */
  constructor(given: unknown) {
    if (typeof given !== 'object' || given === null) {
      throw new TypeError('the option state must be an object or a list, which items can change');
    }
    this.#text = dumps(given);
    // Give the items a deep copy to modify. The caller's `state` option may be a module-level constant, and changes to
    // it would leak into other runs.
    this.value = loads(this.#text) as State;
  }

  get snapshot(): EncodedJson {
    return new EncodedJson(this.#text);
  }

  takeSnapshot(): void {
    this.#text = dumps(this.value);
  }
}
