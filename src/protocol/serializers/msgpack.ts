/**
 * Encodes msgpack as kombu does. Counterpart: register_msgpack in kombu/serialization.py, which uses
 * `packb(use_bin_type=True)` and `unpackb(raw=False)` of msgpack 1.x.
 *
 * The value is normalized before msgpackr encodes it. Otherwise msgpackr would write `undefined` as an extension type,
 * write integers above 32 bits as floats, and replace lone surrogates.
 */
import { types } from 'node:util';
import type { Packr } from 'msgpackr';
import { msgpackr } from '../../util/packages.cjs';
import { assertEncodable, describe, enterObject, Refusal, withAncestors } from '../values/encodable.ts';
import { encodeTyped } from './json-types.ts';
import { setOwn } from '../values/own-property.ts';
import { jsonOf, ownData } from '../../util/values/http-request.ts';

let packr: Packr | undefined;

/**
 * Encodes a value as msgpack. Integers of up to 64 bits stay integers, bytes use the bin type, and `undefined` is
 * treated as in JSON.
 * @throws EncodeError for dates, decimals, UUIDs, sets and larger integers, which Python also rejects
 */
export function packMsgpack(value: unknown): Buffer {
  return withAncestors((ancestors) => {
    // Turn off `useRecords`. By default, msgpackr writes objects in its own "record" extension type instead of as
    // standard maps, and Python cannot read that.
    packr ??= new (msgpackr().Packr)({ useRecords: false, variableMapSize: true });
    return packr.pack(toPlain(value, ancestors));
  });
}

function toPlain(value: unknown, ancestors: object[]): unknown {
  switch (typeof value) {
    case 'string':
      if (!value.isWellFormed())
        throw new Refusal('a string contains a lone surrogate, which UTF-8 cannot encode', value);
      return value;
    case 'number':
      return Number.isSafeInteger(value) && (value > 0xffff_ffff || value < -0x8000_0000) ? BigInt(value) : value;
    case 'boolean':
      return value;
    case 'undefined':
      return null;
    case 'bigint':
      if (value >= 1n << 64n || value < -(1n << 63n)) throw new Refusal('msgpack integers have at most 64 bits', value);
      return value;
    case 'object':
      return value === null || types.isUint8Array(value) ? value : toPlainObject(value, ancestors);
    default:
      throw new Refusal(`${describe(value)} is not serializable`, value);
  }
}

function toPlainObject(value: object, ancestors: object[]): unknown {
  enterObject(value, ancestors);
  const plain: unknown = Array.isArray(value)
    ? Array.from(value, (item: unknown) => toPlain(item, ancestors))
    : toPlainNonArray(value, ancestors);
  ancestors.pop();
  return plain;
}

function toPlainNonArray(value: object, ancestors: object[]): unknown {
  if (encodeTyped(value) !== null) throw new Refusal(`msgpack has no type for ${describe(value)}`, value);
  if ('toJSON' in value && typeof value.toJSON === 'function') {
    return toPlain(jsonOf(value), ancestors);
  }
  if (types.isBoxedPrimitive(value)) return toPlain(value.valueOf(), ancestors);
  const isMap = types.isMap(value);
  if (!isMap) assertEncodable(value);
  const plain: Record<string, unknown> = {};
  for (const [key, item] of isMap ? (value as ReadonlyMap<unknown, unknown>) : Object.entries(ownData(value))) {
    if (item === undefined) continue;
    // Python's `unpackb` rejects non-string keys by default, so the message would be unreadable.
    if (typeof key !== 'string') throw new Refusal('a msgpack key must be a string', key);
    setOwn(plain, toPlain(key, ancestors) as string, toPlain(item, ancestors));
  }
  return plain;
}
