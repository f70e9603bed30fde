/**
 * Copies the arguments of a send that is encoded only after an `await`, such as a chord's. Its caller may change them next,
 * as a loop does that reuses one object. Not in Celery, whose sends are synchronous.
 */
import { types } from 'node:util';
import { isPlainObject } from '../util/values/objects.ts';
import { shareVerbatim } from './forwarding.ts';
import { encodeTyped, isBuiltInType } from './serializers/json-types.ts';
import { dumps, loads } from './serializers/json.ts';
import { MAX_DEPTH } from './values/encodable.ts';
import { DateTime } from './values/typed-values.ts';

/** The key of the method by which a signature copies itself. Its class is in a higher layer. */
export const SNAPSHOT = Symbol.for('celeriac.snapshot');

export type Copy = <Value>(value: Value) => Value;

type Fields = Record<string, unknown>;

/**
 * Returns a deep copy that every serializer writes as it would write the value now. It never throws: what cannot be
 * encoded is left as it is, for the serializer to refuse with its path.
 */
export function snapshot<Value>(value: Value): Value {
  // The tasks of a chord's header share one body, and their copies must too.
  const copies = new Map<object, object>();
  const ancestors = new Set<object>();
  const copy = (given: unknown): unknown => {
    if (typeof given !== 'object' || given === null || ancestors.has(given) || ancestors.size > MAX_DEPTH) return given;
    const known = copies.get(given);
    if (known !== undefined) return known;
    ancestors.add(given);
    try {
      const made = copyOf(given, copy as Copy);
      copies.set(given, made);
      shareVerbatim(given, made);
      return made;
    } catch {
      return given;
    } finally {
      ancestors.delete(given);
    }
  };
  return copy(value) as Value;
}

function copyOf(value: object, copy: Copy): object {
  if (Array.isArray(value)) return value.map((item: unknown) => copy(item));
  if (isPlainObject(value) && !('toJSON' in value)) return fieldsOf(value, copy);
  if (SNAPSHOT in value) return (value as { [SNAPSHOT](copy: Copy): object })[SNAPSHOT](copy);
  if (encodeTyped(value) !== null) return isBuiltInType(value) ? builtInCopy(value) : (loads(dumps(value)) as object);
  const { toJSON } = value as Fields;
  if (typeof toJSON === 'function' && !(value instanceof Error)) {
    const json = copy<unknown>(toJSON.call(value));
    return standIn(value, Object.defineProperty({ ...value }, 'toJSON', { value: () => json, enumerable: false }));
  }
  // A subclass of Map keeps the order of numeric keys in a value that is only passed on.
  if (types.isMap(value))
    return Object.setPrototypeOf(new Map(copy([...value])), Object.getPrototypeOf(value) as object) as object;
  if (types.isSet(value)) return new Set(copy([...value]));
  // Built-in classes, such as Promise, have another tag.
  return Object.prototype.toString.call(value) === '[object Object]' ? standIn(value, fieldsOf(value, copy)) : value;
}

/** The spread keeps symbols, such as the mark of a send. */
function fieldsOf(value: object, copy: Copy): Fields {
  const fields: Fields = { ...value };
  for (const key of Object.keys(fields)) fields[key] = copy(fields[key]);
  return fields;
}

function builtInCopy(value: object): object {
  if (value instanceof DateTime) return new DateTime(String(value.isoformat()));
  if (types.isDate(value)) return new Date(value.getTime());
  return types.isUint8Array(value) ? Buffer.from(value) : value;
}

/**
 * Returns an instance of the original's class with these fields. Its methods and getters, which a schema or a custom
 * serializer may call, are those of the original, because private fields cannot be copied.
 */
function standIn(original: object, fields: object): object {
  return new Proxy(Object.setPrototypeOf(fields, Object.getPrototypeOf(original) as object) as object, {
    get(own, key) {
      const member: unknown = Reflect.get(Object.hasOwn(own, key) ? own : original, key);
      const isMethod = typeof member === 'function' && key !== 'constructor' && !Object.hasOwn(own, key);
      return isMethod ? (member.bind(original) as unknown) : member;
    },
  });
}
