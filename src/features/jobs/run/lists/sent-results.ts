/**
 * Gives the result objects of sends, such as that of `mail.delay(7)`, back to a handler that has returned them from a step or
 * item. They are stored in Celery's tuple form, which any array could have. So a mark beside the value lists their paths.
 */
import { EagerResult } from '../../../../client/eager-result.ts';
import type { ResultTuple } from '../../../../protocol/result-meta.ts';
import { loads } from '../../../../protocol/serializers/json.ts';
import { setOwn } from '../../../../protocol/values/own-property.ts';
import type { ResultBase } from '../../../../results/result-base.ts';
import { isResultTuple } from '../../../../results/result-tuple.ts';

type Path = readonly string[];

const SIGN_OF_TUPLE = /\[\["[^"]*", (?:null\]|\[\[")/u;

export class SentResults {
  readonly #read: (tuple: ResultTuple) => ResultBase;
  /** The result objects of eager calls. No backend has their outcomes, so they cannot be rebuilt from a tuple. */
  #eager: Map<string, ResultBase> | undefined;

  constructor(read: (tuple: ResultTuple) => ResultBase) {
    this.#read = read;
  }

  /**
   * Returns the mark for a value, or undefined if it contains no result object.
   * @param text - the value's stored form
   */
  markOf(value: unknown, text: string): Path[] | undefined {
    const paths = SIGN_OF_TUPLE.test(text) ? [...this.#pathsIn(value, loads(text), [])] : [];
    return paths.length === 0 ? undefined : paths;
  }

  /** Replaces the marked tuples in a decoded value. */
  revive(value: unknown, mark: readonly Path[] = []): unknown {
    return mark.reduce((revived, path) => this.#reviveAt(revived, path), value);
  }

  /**
   * Yields the paths of result objects. It walks the stored value, because the original may have cycles in parts that
   * were not stored.
   */
  *#pathsIn(value: unknown, stored: unknown, path: Path): Generator<Path> {
    if (!isObject(value) || !isObject(stored)) return;
    if (value instanceof EagerResult) (this.#eager ??= new Map()).set(value.id, value);
    if (typeof value['asTuple'] === 'function') yield path;
    if (typeof value['toJSON'] === 'function') return;
    const parts = value instanceof Map ? Object.fromEntries(value as Map<string, unknown>) : value;
    for (const [key, part] of Object.entries(stored)) yield* this.#pathsIn(parts[key], part, [...path, key]);
  }

  #reviveAt(value: unknown, [key, ...rest]: Path): unknown {
    // A worker that knows no marks may have replaced the value and left the mark, so the tuple is checked.
    if (key === undefined) return isResultTuple(value) ? (this.#eager?.get(value[0][0]) ?? this.#read(value)) : value;
    if (isObject(value) && Object.hasOwn(value, key)) setOwn(value, key, this.#reviveAt(value[key], rest));
    return value;
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}
