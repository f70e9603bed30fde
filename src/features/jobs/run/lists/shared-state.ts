/** The option `state` of lists and cursors. */
import { dumps, EncodedJson, loads } from '../../../../protocol/serializers/json.ts';
import { warnOnce, type ValueOwner } from '../../../../log/warn-once.ts';

const CHANGED_ELSEWHERE =
  'its list or cursor saves only a JSON copy of the option state, so a pause, retry or crash loses changes to the original. Make every change to the third argument of (item, index, state). After the loop, use the state that the loop returns';

/**
 * A copy of the caller's `state`, which all items can modify, and its snapshot after the last finished item. Only the
 * snapshot is saved, because a failed item may leave partial changes.
 */
export class SharedState<State> {
  readonly value: State;
  readonly #task: ValueOwner;
  readonly #original: unknown;
  readonly #atStart: { readonly original: string | undefined; readonly copy: string | undefined };
  #text: string;
  #finishedItems = 0;

  /** @throws EncodeError if the state cannot be serialized as JSON. */
  constructor(task: ValueOwner, original: unknown, saved: unknown) {
    const given = saved ?? original;
    if (typeof given !== 'object' || given === null) {
      throw new TypeError('the option state must be an object or a list, which items can change');
    }
    this.#text = dumps(given);
    // Give the items a deep copy to modify. The caller's `state` option may be a module-level constant, and changes to
    // it would leak into other runs.
    this.value = loads(this.#text) as State;
    this.#task = task;
    this.#original = original;
    this.#atStart = { original: textOf(original), copy: textOf(this.value) };
  }

  get snapshot(): EncodedJson {
    return new EncodedJson(this.#text);
  }

  takeSnapshot(): void {
    this.#text = dumps(this.value);
    // A check serializes the original, so only items 1, 2, 4, 8 and so on have one. A check at the end alone would miss
    // a buffer that is empty again by then.
    if (Number.isInteger(Math.log2((this.#finishedItems += 1)))) this.#checkOriginal();
  }

  /** Warns if the callback seems to make its changes elsewhere. Call this when the loop ends or stops. */
  checkUse(each: (...args: never[]) => unknown): void {
    // A wrapper that passes on `...args` has the length 0.
    const lacksParameter = each.length === 1 || each.length === 2;
    if (lacksParameter && this.#finishedItems > 0 && this.#text === this.#atStart.copy)
      warnOnce(this.#task, CHANGED_ELSEWHERE);
    this.#checkOriginal();
  }

  #checkOriginal(): void {
    const text = textOf(this.#original);
    // An original that is kept equal to the copy loses nothing.
    if (text !== this.#atStart.original && text !== textOf(this.value)) warnOnce(this.#task, CHANGED_ELSEWHERE);
  }
}

function textOf(value: unknown): string | undefined {
  try {
    return dumps(value);
  } catch {
    return undefined; // Only a warning depends on it.
  }
}
