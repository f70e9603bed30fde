/** Compares values that may contain a DateTime, whose private fields `isDeepStrictEqual` does not see. */
import { isDeepStrictEqual, types } from 'node:util';
import { DateTime } from './typed-values.ts';

export function isSameValue(one: unknown, other: unknown): boolean {
  return isDeepStrictEqual(one, other) && hasSameDigits(one, other, new Set());
}

/** @param ancestors - the objects around `one`, because pickle and YAML can express cycles */
function hasSameDigits(one: unknown, other: unknown, ancestors: Set<object>): boolean {
  if (one === other || typeof one !== 'object' || one === null || ArrayBuffer.isView(one) || ancestors.has(one))
    return true;
  if (one instanceof DateTime) return other instanceof DateTime && one.isoformat() === other.isoformat();
  const members: [unknown, unknown][] = types.isMap(one) ? [...one] : Object.entries(one);
  const otherAt = (key: unknown): unknown =>
    types.isMap(other) ? other.get(key) : Reflect.get(Object(other) as object, key as string);
  ancestors.add(one);
  const isSame = members.every(([key, value]) => hasSameDigits(value, otherAt(key), ancestors));
  ancestors.delete(one);
  return isSame;
}
