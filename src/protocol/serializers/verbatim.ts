/**
 * The verbatim form of JSON, for values that this process only passes on. It is a decoded value that `dumps` writes as
 * the sender wrote it. Not in Celery, whose decoding loses nothing.
 *
 *   JSON                                  plain form            verbatim form
 *   `2.0`                                 the number 2          WholeFloat
 *   keys that JavaScript would reorder    a reordered object    OrderedKeys
 *   a type from `registerType`            an instance           EncodedJson
 *   an unknown type                       the object as it is   the same
 *
 * Everything else keeps its structure, so the canvas code handles both forms. User code gets only the plain form.
 */
import { types } from 'node:util';
import { isPlainObject } from '../../util/values/objects.ts';
import { MAX_READ_DEPTH } from '../values/encodable.ts';
import { objectOf, setOwn } from '../values/own-property.ts';
import { WholeFloat } from '../values/python-number.ts';
import { PYTHON_VIEW } from '../values/python-repr.ts';
import { UnsupportedValueError } from '../values/unsupported-value.ts';
import { isTypedObject, parseJsonWith, parseUntypedJson, type JsonHooks } from './json-parser.ts';
import { decodeTyped, encodeTyped, kindOfMarker } from './json-types.ts';
import { dumps, EncodedJson, loads, plainValue } from './json.ts';
import { shareType } from '../../util/values/share-type.ts';
import { asText } from '../values/as-text.ts';
import { isTextType } from '../values/typed-values.ts';
import { isSameValue } from '../values/same-value.ts';

/** An object whose keys are not in JavaScript's order. The class tells it from a user's Map. */
class OrderedKeys extends Map<string, unknown> {}

shareType(OrderedKeys, 'OrderedKeys');

/** Matches a whole float, a numeric key, a typed value, and escapes that may spell the last two. */
const MAY_DIFFER = /\.0+(?!\d)|\d[eE]\+?\d+\s*(?:[,\]}]|$)|"\d+"\s*:|__type__|\\u00[3-7]/u;

/** Returns false if the two forms of this JSON are certainly the same. */
export function mayDiffer(text: string): boolean {
  return MAY_DIFFER.test(text);
}

const HOOKS: JsonHooks = {
  float: (value) => (Number.isSafeInteger(value) && !Object.is(value, -0) ? new WholeFloat(value) : value),
  orderedObject(object, keys) {
    if (isTypedObject(object)) {
      const kind = kindOfMarker(object['__type__']);
      if (kind === 'built-in') return decodeTyped(object['__type__'], plainForm(object['__value__']));
      return kind === 'registered' ? new EncodedJson(dumps(object)) : object;
    }
    const isInOrder = Object.keys(object).every((key, at) => key === keys[at]);
    return isInOrder ? object : new OrderedKeys(keys.map((key) => [key, object[key]]));
  },
};

/** Parses JSON like `loads`, but into the verbatim form. @throws DecodeError */
export function loadsVerbatim(text: string): unknown {
  return mayDiffer(text) ? parseJsonWith(text, HOOKS) : loads(text);
}

/** Returns an object whose fields can be read by name, even if their order is lost. Its values stay verbatim. */
export function fieldsOf(value: unknown): unknown {
  return value instanceof OrderedKeys ? objectOf(value) : value;
}

/**
 * Returns the plain form of a value. Parts without anything verbatim are not copied, so a plain value is returned as it
 * is. Cycles and excessive nesting are left for the serializer to reject.
 * @throws DecodeError if the decoder of a registered type rejects its value.
 */
export function plainForm<Value>(value: Value): Value {
  return toPlain(value, []) as Value;
}

function toPlain(value: unknown, ancestors: unknown[]): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof WholeFloat) return value.value;
  if (value instanceof EncodedJson) return decoded(value);
  const parts = partsOf(value);
  if (parts === null || ancestors.length >= MAX_READ_DEPTH || ancestors.includes(value)) return value;
  ancestors.push(value);
  const before: unknown[] = Array.isArray(parts) ? parts : Object.values(parts);
  const after = before.map((item) => toPlain(item, ancestors));
  ancestors.pop();
  if (!(value instanceof OrderedKeys) && after.every((item, at) => Object.is(item, before[at]))) return value;
  return Array.isArray(parts) ? after : objectOf(Object.keys(parts).map((key, at) => [key, after[at]]));
}

/**
 * Decodes a value of a registered type, unless it contains an unknown one. Each call returns a new instance, because user
 * code may change it in place.
 */
function decoded(encoded: EncodedJson): unknown {
  try {
    return loads(encoded.text);
  } catch (error) {
    if (error instanceof UnsupportedValueError) return parseUntypedJson(encoded.text);
    throw error;
  }
}

/** Checks arguments that a handler is about to receive. @throws DecodeError if one has a type that is unknown here. */
export function assertKnownTypes(verbatim: unknown): void {
  const parts = partsOf(plainValue(verbatim));
  if (isPlainObject(parts) && isTypedObject(parts)) decodeTyped(parts['__type__'], plainForm(parts['__value__']));
  if (parts !== null) Object.values(parts).forEach(assertKnownTypes);
}

/** Returns the items of an array, or the fields of an object or signature. Returns null for any other value. */
function partsOf(value: unknown): unknown[] | Record<string, unknown> | null {
  if (Array.isArray(value) || isPlainObject(value)) return value;
  if (value instanceof OrderedKeys) return objectOf(value);
  // Only a signature has this member. Its class is in a higher layer.
  const isSignature = typeof value === 'object' && value !== null && PYTHON_VIEW in value;
  return isSignature ? (value as unknown as { toJSON(): Record<string, unknown> }).toJSON() : null;
}

/**
 * Turns a plain form, which user code may have changed, back into the verbatim form. Each value that is still the same
 * in the same position is taken from `verbatim`. That also undoes `asText`.
 */
export function keepVerbatim<Value>(current: Value, verbatim: unknown): Value {
  return merge(current, verbatim) as Value;
}

/** Returns true for a set or a map, as pickle and YAML produce them. */
function isCollection(value: unknown): boolean {
  return types.isSet(value) || (types.isMap(value) && !(value instanceof OrderedKeys));
}

function merge(current: unknown, verbatim: unknown): unknown {
  if (current === verbatim) return current;
  if (verbatim instanceof WholeFloat) return Object.is(current, verbatim.value) ? verbatim : current;
  if (isTextType(verbatim) || isCollection(verbatim))
    return isSameValue(current, asText(verbatim)) ? verbatim : current;
  if (verbatim instanceof EncodedJson) {
    const isTyped = typeof current === 'object' && current !== null && encodeTyped(current) !== null;
    return (isTyped || isPlainObject(current)) && dumps(current) === dumps(decoded(verbatim)) ? verbatim : current;
  }
  const old = partsOf(verbatim);
  const parts = old === null ? null : partsOf(current);
  if (Array.isArray(parts)) return Array.isArray(old) ? parts.map((item, at) => merge(item, old[at])) : current;
  if (parts === null || old === null || Array.isArray(old)) return current;
  const merged: Record<string, unknown> = {};
  for (const [key, item] of Object.entries(parts))
    setOwn(merged, key, Object.hasOwn(old, key) ? merge(item, old[key]) : item);
  if (!(verbatim instanceof OrderedKeys)) return merged;
  const keys = [...verbatim.keys(), ...Object.keys(merged)].filter((key) => Object.hasOwn(merged, key));
  return new OrderedKeys(keys.map((key) => [key, merged[key]]));
}
