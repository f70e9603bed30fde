/**
 * Stores what a step returns, and the results, state and cursor of a list, so that the handler gets the same types back.
 * The text is Celery's JSON. Marks beside it say which of its parts had a type that JSON lacks.
 */
import { types } from 'node:util';
import { EagerResult } from '../../../../client/eager-result.ts';
import type { ResultTuple } from '../../../../protocol/result-meta.ts';
import { dumps, loadsAsText } from '../../../../protocol/serializers/json.ts';
import { gettersOf } from '../../../../protocol/values/emptied.ts';
import { mapKey } from '../../../../protocol/values/encodable.ts';
import { defineOwn, setOwn } from '../../../../protocol/values/own-property.ts';
import type { ResultBase } from '../../../../results/result-base.ts';
import { isResultTuple } from '../../../../results/result-tuple.ts';
import { readSafely } from '../../../../tasks/outcome/failure.ts';
import type { Mark, MarkedType } from '../../store/format/journal-fields.ts';
import { dataOf, type Conversion } from './result-data.ts';

export interface StoredValue {
  readonly text: string;
  /** Inner parts come first. */
  readonly marks?: readonly Mark[] | undefined;
}

/** Called with the name of an error's class, if Error stands in for it. */
export type OnUnknownClass = (className: string) => void;

export interface StoredValuePorts {
  readonly readResult: (tuple: ResultTuple) => ResultBase;
  readonly storeError: (error: Error) => { readonly name: string; readonly message: string };
  readonly restoreError: (stored: unknown, onUnknown?: OnUnknownClass) => Error;
}

type Fields = Record<string, unknown>;
type TypeOf<Name> = Extract<MarkedType, { readonly type: Name }>;

export class StoredValues {
  readonly #ports: StoredValuePorts;
  /** The result objects of eager calls. No backend has their outcomes, so they cannot be rebuilt from a tuple. */
  #eager: Map<string, ResultBase> | undefined;
  /** Copying an error is slow, and a state is stored after each item. */
  #errors: WeakMap<Error, { readonly shape: string; readonly error: TypeOf<'Error'>['error'] }> | undefined;
  /** The decoded objects that have lost getters. An outer step may return them again. */
  #instances: WeakMap<object, TypeOf<'instance'>> | undefined;

  constructor(ports: StoredValuePorts) {
    this.#ports = ports;
  }

  /** @param onReduced - called if functions, a request or a driver's internals are left out. Without it, functions are refused */
  encode(value: unknown, onReduced?: () => void): StoredValue {
    if (typeof value !== 'object' && typeof value !== 'bigint') return { text: dumps(value) };
    const { data, marks } = dataOf(value, this.#convert.bind(this), onReduced);
    return { text: dumps(data), marks: marks.length === 0 ? undefined : marks };
  }

  decode({ text, marks = [] }: StoredValue, onUnknown?: OnUnknownClass): unknown {
    const reviveAt = (value: unknown, mark: Mark, depth: number): unknown => {
      const key = mark[depth];
      if (typeof key !== 'string') return this.#revive(value, key, onUnknown);
      if (isObject(value) && Object.hasOwn(value, key)) setOwn(value, key, reviveAt(value[key], mark, depth + 1));
      return value;
    };
    return marks.reduce((value, mark) => reviveAt(value, mark, 0), loadsAsText(text));
  }

  /** @param json - the result of the value's `toJSON`, or else its own data */
  #convert(value: object, json: unknown): Conversion | undefined {
    if (Object.getPrototypeOf(value) === Object.prototype) {
      const type = this.#instances?.get(value);
      return type && { json, type };
    }
    const hasJson = typeof (value as Fields)['toJSON'] === 'function';
    if (value instanceof EagerResult) (this.#eager ??= new Map()).set(value.id, value);
    if ('asTuple' in value) return { json };
    if (Error.isError(value) || value instanceof Error) {
      const error = this.#copyOf(value);
      return {
        json: hasJson ? json : { name: error.name, message: error.message },
        type: { type: 'Error', error, hasJson },
      };
    }
    if (!hasJson && types.isSet(value)) return { json: [...value], type: { type: 'Set', ...lostOf(value) } };
    if (!hasJson && types.isMap(value)) return convertMap(value);
    const tag = String(Reflect.get(value, Symbol.toStringTag));
    if (tag === 'URL') return { json, type: { type: 'URL' } };
    if (tag === 'URLSearchParams') return { json: [...(value as URLSearchParams)], type: { type: tag } };
    if (tag.startsWith('Temporal.')) {
      // The text has 1,500 milliseconds as 1.5 seconds.
      const { seconds, milliseconds, microseconds, nanoseconds } = value as Temporal.Duration;
      const units = tag === 'Temporal.Duration' && { units: { seconds, milliseconds, microseconds, nanoseconds } };
      return { json, type: { type: 'Temporal', name: tag.slice('Temporal.'.length), ...units } };
    }
    if (!isObject(json)) return undefined;
    // A getter may be secret, or start a query, so no value is stored. But the model of an ORM has a getter for each column,
    // and its `toJSON` omits those that are undefined, which the handler may well read.
    const isUndefined = (name: string): boolean => hasJson && readSafely(value, name) === undefined;
    const getters = gettersOf(value).filter((name) => !Object.hasOwn(json, name) && !isUndefined(name));
    return getters.length === 0
      ? undefined
      : { json, type: { type: 'instance', name: value.constructor.name, getters } };
  }

  #copyOf(error: Error): TypeOf<'Error'>['error'] {
    const known = this.#errors?.get(error);
    return known?.shape === shapeOf(error) ? known.error : this.#keepCopy(error, this.#ports.storeError(error));
  }

  #keepCopy(original: Error, error: TypeOf<'Error'>['error']): TypeOf<'Error'>['error'] {
    (this.#errors ??= new WeakMap()).set(original, { shape: shapeOf(original), error });
    return error;
  }

  #revive(value: unknown, marked: MarkedType | undefined, onUnknown?: OnUnknownClass): unknown {
    switch (marked?.type) {
      case undefined:
        // A worker that knows no marks may have replaced the value and left the mark, so the tuple is checked.
        return isResultTuple(value) ? (this.#eager?.get(value[0][0]) ?? this.#ports.readResult(value)) : value;
      case 'bigint':
        return BigInt(value as number);
      case 'Set':
        return withLost(new Set(value as unknown[]), marked.lost, 'a member of a subclass of Set');
      case 'Map': {
        const values = new Map(Object.entries(value as Fields));
        const keys = marked.keys.map((key) => (Array.isArray(key) ? BigInt(key[0] as string) : key));
        const map = new Map(keys.map((key) => [key, values.get(mapKey(key))]));
        return withLost(map, marked.lost, 'a member of a subclass of Map');
      }
      case 'URL':
        return new URL(value as string);
      case 'URLSearchParams':
        return new URLSearchParams(value as [string, string][]);
      case 'Temporal': {
        const revived = Temporal[marked.name as 'Duration'].from(value as string);
        return marked.units === undefined ? revived : revived.with(marked.units);
      }
      case 'Error': {
        const error = this.#ports.restoreError(marked.error, onUnknown);
        if (marked.hasJson) addJson(error, value);
        this.#keepCopy(error, marked.error);
        return error;
      }
      case 'instance':
        (this.#instances ??= new WeakMap()).set(value as Fields, marked);
        return withLost(value as Fields, marked.getters, `a getter of ${marked.name}`);
      default:
        return value; // A type of a later release.
    }
  }
}

/** The keys of a JSON object are strings, and those that are integers come first. So the mark has the keys too. */
function convertMap(map: ReadonlyMap<unknown, unknown>): Conversion {
  const json = new Map(Array.from(map, ([key, item]) => [mapKey(key), item]));
  if (json.size < map.size) throw new TypeError('two keys of a Map have the same text, as 1 and "1" do');
  const keys = Array.from(map.keys(), (key) => (typeof key === 'bigint' ? [String(key)] : key));
  return { json, type: { type: 'Map', keys, ...lostOf(map) } };
}

function lostOf(collection: object): { readonly lost?: readonly string[] } {
  const lost = [...Object.getOwnPropertyNames(collection), ...gettersOf(collection)].filter((name) => name !== 'size');
  return lost.length === 0 ? {} : { lost };
}

/** Changes if code adds to an error, as in `error.row = 3`. */
function shapeOf(error: Error): string {
  return `${Reflect.ownKeys(error).length} ${error.message}`;
}

/** The `toJSON` of the error's class may need private fields, which a copy lacks. */
function addJson(error: Error, json: unknown): void {
  for (const [key, item] of Object.entries(isObject(json) ? json : {}))
    if (!Object.hasOwn(error, key)) defineOwn(error as unknown as Fields, key, item);
  Object.defineProperty(error, 'toJSON', { value: () => json, configurable: true });
}

function withLost(fields: object, names: readonly string[] | undefined, what: string): object {
  for (const name of (names ?? []).filter((key) => !Object.hasOwn(fields, key)))
    Object.defineProperty(fields, name, {
      get: () => {
        throw new TypeError(
          `"${name}" is ${what}, which a step or list does not store. Return its value as a field of a plain object, or register the class with registerType()`,
        );
      },
      set: (item: unknown) => {
        defineOwn(fields as Fields, name, item);
      },
      configurable: true,
    });
  return fields;
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null;
}
