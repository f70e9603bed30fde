/** Displays JSON from a worker as Python would display it. For example, `120.0` does not become `120`. */
import { parseJsonWith } from '../../protocol/serializers/json-parser.ts';
import { dumps } from '../../protocol/serializers/json.ts';
import { WholeFloat } from '../../protocol/values/python-number.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { isPlainObject } from '../../util/values/objects.ts';

/** Parses JSON for display. Typed values stay the objects that were sent. */
export function readWireJson(text: string): unknown {
  return parseJsonWith(text, { float: (value) => (Number.isInteger(value) ? new WholeFloat(value) : value) });
}

/** Formats a value like Python's `str()`: a string is returned unchanged, and any other value as its repr. */
export function pythonStr(value: unknown): string {
  return typeof value === 'string' ? value : pyRepr(value);
}

/**
 * Formats a value like Python's `json.dumps(value)`.
 *
 * @param margin - if given, the format is that of `sort_keys=True, indent=4`, and each further line begins with it.
 */
export function dumpJson(value: unknown, margin?: string): string {
  const inner = margin === undefined ? undefined : `${margin}    `;
  const bracketed = (open: string, items: readonly string[], close: string): string =>
    inner === undefined || items.length === 0
      ? open + items.join(', ') + close
      : `${open}\n${inner}${items.join(`,\n${inner}`)}\n${margin}${close}`;
  if (Array.isArray(value)) {
    const items = value.map((item) => dumpJson(item, inner));
    return bracketed('[', items, ']');
  }
  if (!isPlainObject(value)) return dumps(value);
  const keys = Object.keys(value).filter((key) => value[key] !== undefined);
  if (margin !== undefined) keys.sort();
  const members = keys.map((key) => `${dumps(key)}: ${dumpJson(value[key], inner)}`);
  return bracketed('{', members, '}');
}
