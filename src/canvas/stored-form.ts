/**
 * Converts a signature to and from the form that users store with `JSON.stringify`. Dates, decimals, bytes and other
 * typed values are written as in a JSON message, `{"__type__", "__value__"}`, so kombu's `loads` reads them too.
 */
import { dumps, loads } from '../protocol/serializers/json.ts';
import { parseUntypedJson } from '../protocol/serializers/json-parser.ts';
import { decodeTyped } from '../protocol/serializers/json-types.ts';
import { MAX_DEPTH, refuseEmptied } from '../protocol/values/encodable.ts';
import { UnsupportedValueError } from '../protocol/values/unsupported-value.ts';
import { isPlainObject } from '../util/values/objects.ts';

/** Marks the numbers that Python's JSON has and JavaScript's lacks: large integers, NaN and the infinities. */
const NUMBER = 'celeriac.number';

/** @throws EncodeError for a value that a JSON message cannot hold. */
export function toStoredForm(fields: Record<string, unknown>): Record<string, unknown> {
  return mapValues(parseUntypedJson(refuseEmptied(() => dumps(fields))), (value) => {
    if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)))
      return { __type__: NUMBER, __value__: String(value) };
    if (isPlainObject(value) && 'subtask_type' in value && isPlainObject(value['options'])) {
      // These options also take ISO strings, which a reader needs no decoder for.
      const { options } = value;
      for (const name of ['eta', 'expires']) if (name in options) options[name] = decoded(options[name]);
    }
    return value;
  }) as Record<string, unknown>;
}

/** Returns a copy with the typed values restored. @throws DecodeError if one of them is invalid. */
export function fromStoredForm(data: unknown): unknown {
  return mapValues(data, decoded);
}

function decoded(value: unknown): unknown {
  if (!isPlainObject(value) || !('__type__' in value && '__value__' in value) || Object.keys(value).length !== 2)
    return value;
  const { __type__: type, __value__: content } = value;
  if (type === NUMBER) return loads(String(content));
  try {
    return decodeTyped(type, content);
  } catch (error) {
    // A program that only forwards the call need not register the type: a JSON message holds it in this very form.
    if (error instanceof UnsupportedValueError) return value;
    throw error;
  }
}

/** Converts each value, the innermost first. Cycles and excessive nesting are left for the serializer to reject. */
function mapValues(root: unknown, convert: (value: unknown) => unknown): unknown {
  const ancestors = new Set<unknown>();
  const visit = (value: unknown): unknown => {
    if (!Array.isArray(value) && !isPlainObject(value)) return convert(value);
    if (ancestors.has(value) || ancestors.size >= MAX_DEPTH) return value;
    ancestors.add(value);
    const copy = Array.isArray(value)
      ? value.map(visit)
      : Object.fromEntries(Object.entries(value).map(([key, item]) => [key, visit(item)]));
    ancestors.delete(value);
    return convert(copy);
  };
  return visit(root);
}
