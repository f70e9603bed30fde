/**
 * User code gets a UUID, a date and a time as strings, which compare with `===` and which every library understands.
 * The package itself keeps their classes, so messages, hashes and reprs have Python's types (ADR 10).
 */
import { types } from 'node:util';
import { isPlainObject } from '../../util/values/objects.ts';
import { MAX_READ_DEPTH } from './encodable.ts';
import { objectOf } from './own-property.ts';
import { hasMetTextTypes, isTextType } from './typed-values.ts';

/** Containers of which the decoder knows that they have nothing to convert. */
const untyped = new WeakSet<object>();

export function noteUntyped(container: unknown): void {
  if (typeof container === 'object' && container !== null) untyped.add(container);
}

/** Returns the value with each UUID, date and time as its string. Parts without one are not copied. */
export function asText<Value>(value: Value): Value {
  if (!mayHaveTextType(value)) return value;
  return mapLeaves(value, (leaf) => (isTextType(leaf) ? String(leaf) : leaf)) as Value;
}

/** A quick search that copies nothing. It gives up below a few levels, and so also in a cycle. */
export function mayHaveTextType(value: unknown, levels = 6): boolean {
  if (typeof value !== 'object' || value === null || !hasMetTextTypes() || untyped.has(value)) return false;
  if (levels === 0) return true;
  if (Array.isArray(value)) return value.some((item) => mayHaveTextType(item, levels - 1));
  if (!isPlainObject(value)) return isTextType(value) || types.isMap(value) || types.isSet(value);
  for (const key in value) if (mayHaveTextType(value[key], levels - 1)) return true;
  return false;
}

/** Undoes `asText` for the strings that `source` has with a type. That suits a key, but is too rough for a message. */
export function withTypesOf<Value>(source: unknown, value: Value): Value {
  const typed = new Map<unknown, unknown>();
  mapLeaves(source, (leaf) => {
    if (isTextType(leaf)) typed.set(String(leaf), leaf);
    return leaf;
  });
  return mapLeaves(value, (leaf) => typed.get(leaf) ?? leaf) as Value;
}

/** Copies only the containers in which a leaf changes. Maps and sets come from pickle and YAML. */
function mapLeaves(root: unknown, convert: (leaf: unknown) => unknown): unknown {
  // The arguments of a direct call can have cycles.
  const seen = new Map<object, unknown>();
  const visit = (value: unknown, depth: number): unknown => {
    if (typeof value !== 'object' || value === null) return convert(value);
    if (seen.has(value)) return seen.get(value);
    const before = depth < MAX_READ_DEPTH ? membersOf(value) : null;
    if (before === null) return convert(value);
    seen.set(value, value);
    const after = before.map((member) => visit(member, depth + 1));
    if (after.some((member, at) => !Object.is(member, before[at]))) seen.set(value, withMembers(value, after));
    return seen.get(value);
  };
  return visit(root, 0);
}

function membersOf(value: object): readonly unknown[] | null {
  if (Array.isArray(value)) return value as unknown[];
  if (isPlainObject(value)) return Object.values(value);
  return types.isMap(value) || types.isSet(value) ? [...value] : null;
}

function withMembers(container: object, members: unknown[]): unknown {
  if (Array.isArray(container)) return members;
  if (types.isMap(container)) return new Map(members as [unknown, unknown][]);
  if (types.isSet(container)) return new Set(members);
  return objectOf(Object.keys(container).map((key, at) => [key, members[at]]));
}
