/** The option `state` of lists and cursors. */
import { dumps, EncodedJson, loadsAsText } from '../../../../protocol/serializers/json.ts';

/**
 * A copy of the caller's `state`, which all items can modify, and its snapshot after the last finished item. Only the
 * snapshot is saved, because a failed item may leave partial changes.
 */
export class SharedState<State> {
  readonly value: State;
  readonly #original: unknown;
  readonly #atStart: string | undefined;
  #text: string;

  /** @throws EncodeError if the state cannot be serialized as JSON. */
  constructor(original: unknown, saved: unknown) {
    const given = saved ?? original;
    if (typeof given !== 'object' || given === null) {
      throw new TypeError('the option state must be an object or a list, which items can change');
    }
    this.#text = dumps(given);
    // Give the items a deep copy to modify. The caller's `state` option may be a module-level constant, and changes to
    // it would leak into other runs.
    this.value = loadsAsText(this.#text) as State;
    this.#original = original;
    this.#atStart = textOf(original);
  }

  get snapshot(): EncodedJson {
    return new EncodedJson(this.#text);
  }

  /** @throws TypeError if the item has changed the original, and so must not count as finished. */
  takeSnapshot(): void {
    const [text, original] = [dumps(this.value), textOf(this.#original)];
    // An original that is kept equal to the copy loses nothing.
    if (original !== this.#atStart && original !== text)
      throw new TypeError(
        'the object that was passed as the option state has changed, but only its copy is saved. Make every change to the third argument of (item, index, state). After the loop, use the state that the loop returns',
      );
    this.#text = text;
  }
}

function textOf(value: unknown): string | undefined {
  try {
    return dumps(value);
  } catch {
    return undefined; // A saved state can be used although the original cannot be serialized.
  }
}
