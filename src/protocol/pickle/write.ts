/**
 * Serializes values as pickles that Python 3.4 and later can read, or 3.9 with a named time zone. The output references
 * only the classes hard-coded in this file, so no value can make Python import or call anything else. Equal values
 * produce identical bytes if their keys and members are in the same order.
 */
import { types } from 'node:util';
import { toBuffer } from '../values/bytes.ts';
import { Duration, TimeZone } from '../values/durations-and-zones.ts';
import { assertEncodable, describe, enterObject, Refusal, withAncestors } from '../values/encodable.ts';
import { parseIsoDateTime, type IsoDate, type IsoTime } from '../values/python-iso.ts';
import { isTooLongInt } from '../values/python-number.ts';
import { Tuple } from '../values/python-repr.ts';
import { dateIsoformat, Decimal, PlainDate, PlainTime, Uuid } from '../values/typed-values.ts';
import { Op } from './opcodes.ts';
import { encodeLong, encodeText } from './scalars.ts';
import { jsonOf, ownData } from '../../util/values/http-request.ts';

/** The pickle protocol version that kombu uses by default. */
const PROTOCOL = 4;

/**
 * Size of the APPENDS and STOP opcodes that end a pickled array. With these bytes cut off, the pickle of `[a, b]` is a
 * prefix of the pickle of `[a, b, c]`. Chords use such prefixes to detect duplicate results.
 */
export const ARRAY_END_BYTES = 2;

type KnownClass =
  | 'datetime\ndate'
  | 'datetime\ntime'
  | 'datetime\ndatetime'
  | 'datetime\ntimedelta'
  | 'datetime\ntimezone'
  | 'zoneinfo\nZoneInfo'
  | 'decimal\nDecimal'
  | 'uuid\nUUID'
  | 'celery.result\nresult_from_tuple';

/** Wraps a result tuple so that Python unpickles it as an `AsyncResult` or `GroupResult` of its current app. */
export class PickledResult {
  readonly tuple: readonly unknown[];

  constructor(tuple: readonly unknown[]) {
    this.tuple = tuple;
  }
}

/**
 * Serializes a value as a pickle. `undefined` and `toJSON()` are handled as in JSON. A Set becomes a Python set, and a
 * Map becomes a dict whose keys keep their types.
 * @throws EncodeError if a value cannot be serialized. The message includes the path of that value.
 */
export function dumpPickle(value: unknown): Buffer {
  return withAncestors((ancestors) => new Writer(ancestors).dump(value));
}

class Writer {
  readonly #ancestors: object[];
  #out = Buffer.allocUnsafe(256);
  #size = 0;

  constructor(ancestors: object[]) {
    this.#ancestors = ancestors;
  }

  dump(value: unknown): Buffer {
    this.#byte(Op.PROTO);
    this.#byte(PROTOCOL);
    this.#value(value, false);
    this.#byte(Op.STOP);
    return this.#out.subarray(0, this.#size);
  }

  /**
   * @param isKey - true if the value is a dict key or a set member, so it must be written as a hashable Python type.
   */
  #value(value: unknown, isKey: boolean): void {
    if (value === null || value === undefined) this.#byte(Op.NONE);
    else if (typeof value === 'boolean') this.#byte(value ? Op.NEWTRUE : Op.NEWFALSE);
    else if (typeof value === 'string') this.#sized(Op.SHORT_BINUNICODE, Op.BINUNICODE, encodeText(value));
    else if (typeof value === 'number') this.#number(value);
    else if (typeof value === 'bigint') this.#long(value);
    else if (typeof value !== 'object') throw new Refusal(`${describe(value)} is not serializable`, value);
    else if (!this.#typed(value)) {
      enterObject(value, this.#ancestors);
      this.#container(value, isKey);
      this.#ancestors.pop();
    }
  }

  #number(value: number): void {
    if (!Number.isSafeInteger(value) || Object.is(value, -0)) {
      this.#byte(Op.BINFLOAT);
      this.#size = this.#reserve(8).writeDoubleBE(value, this.#size);
    } else if (value >= 0 && value <= 0xff) {
      this.#byte(Op.BININT1);
      this.#byte(value);
    } else if (value === (value | 0)) {
      this.#byte(Op.BININT);
      this.#size = this.#reserve(4).writeInt32LE(value, this.#size);
    } else {
      this.#long(BigInt(value));
    }
  }

  #long(value: bigint): void {
    if (isTooLongInt(value)) throw new Refusal('the integer has too many digits for Python', value);
    this.#sized(Op.LONG1, Op.LONG4, encodeLong(value));
  }

  /**
   * Writes bytes, dates, decimals and other values that map to a specific Python type. Returns false for any other
   * value.
   */
  #typed(value: object): boolean {
    if (types.isUint8Array(value)) this.#sized(Op.SHORT_BINBYTES, Op.BINBYTES, toBuffer(value));
    else if (types.isDate(value)) this.#dateTime(value);
    else if (value instanceof PlainDate) this.#construct('datetime\ndate', [packDate(value)]);
    else if (value instanceof PlainTime) this.#construct('datetime\ntime', [packClock(value), zoneOf(value)]);
    else if (value instanceof Decimal) this.#construct('decimal\nDecimal', [value.toString()]);
    else if (value instanceof Uuid) this.#construct('uuid\nUUID', [value.hex]);
    else if (value instanceof PickledResult) this.#construct('celery.result\nresult_from_tuple', [value.tuple]);
    else if (value instanceof Duration)
      this.#construct('datetime\ntimedelta', [value.days, value.seconds, value.microseconds]);
    else if (!(value instanceof TimeZone)) return false;
    else if (value.name !== null) this.#construct('zoneinfo\nZoneInfo', [value.name]);
    else this.#construct('datetime\ntimezone', [new Duration(0, value.offsetSeconds ?? 0)]);
    return true;
  }

  #dateTime(date: Date): void {
    const fields = parseIsoDateTime(dateIsoformat(date) ?? '');
    if (fields === null) throw new Refusal('the Date is invalid or outside the years 1 to 9999', date);
    this.#construct('datetime\ndatetime', [Buffer.concat([packDate(fields), packClock(fields)]), zoneOf(fields)]);
  }

  #construct(name: KnownClass, args: readonly unknown[]): void {
    this.#byte(Op.GLOBAL);
    this.#bytes(Buffer.from(`${name}\n`));
    this.#sequence(args, Op.TUPLE, false);
    this.#byte(Op.REDUCE);
  }

  #container(value: object, isKey: boolean): void {
    if (value instanceof Tuple) {
      this.#sequence(value.items, Op.TUPLE, isKey);
    } else if (Array.isArray(value)) {
      if (!isKey) this.#byte(Op.EMPTY_LIST);
      this.#sequence(value, isKey ? Op.TUPLE : Op.APPENDS, isKey);
    } else if (types.isSet(value)) {
      if (!isKey) this.#byte(Op.EMPTY_SET);
      this.#sequence(value, isKey ? Op.FROZENSET : Op.ADDITEMS, true);
    } else if ('toJSON' in value && typeof value.toJSON === 'function') {
      this.#value(jsonOf(value), isKey);
    } else if (types.isBoxedPrimitive(value)) {
      this.#value(value.valueOf(), isKey);
    } else if (isKey) {
      throw new Refusal('Python cannot use a dict as a key or as a member of a set', value);
    } else {
      this.#dict(value);
    }
  }

  #dict(value: object): void {
    if (!types.isMap(value)) assertEncodable(value);
    this.#byte(Op.EMPTY_DICT);
    this.#byte(Op.MARK);
    for (const [key, item] of types.isMap(value) ? value : Object.entries(ownData(value))) {
      if (item === undefined) continue;
      this.#value(key, true);
      this.#value(item, false);
    }
    this.#byte(Op.SETITEMS);
  }

  #sequence(items: Iterable<unknown>, closingOpcode: number, areKeys: boolean): void {
    this.#byte(Op.MARK);
    for (const item of items) this.#value(item, areKeys);
    this.#byte(closingOpcode);
  }

  #sized(shortOpcode: number, longOpcode: number, bytes: Buffer): void {
    const width = bytes.length <= 0xff ? 1 : 4;
    this.#byte(width === 1 ? shortOpcode : longOpcode);
    this.#size = this.#reserve(width).writeUIntLE(bytes.length, this.#size, width);
    this.#bytes(bytes);
  }

  #byte(byte: number): void {
    this.#size = this.#reserve(1).writeUInt8(byte, this.#size);
  }

  #bytes(bytes: Buffer): void {
    this.#size += bytes.copy(this.#reserve(bytes.length), this.#size);
  }

  #reserve(size: number): Buffer {
    const needed = this.#size + size;
    if (needed > this.#out.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed + 64, this.#out.length * 2));
      this.#out.copy(larger, 0, 0, this.#size);
      this.#out = larger;
    }
    return this.#out;
  }
}

function packDate({ year, month, day }: IsoDate): Buffer {
  return Buffer.of(year >> 8, year & 0xff, month, day);
}

function packClock({ hour, minute, second, microsecond }: IsoTime): Buffer {
  return Buffer.of(hour, minute, second, microsecond >> 16, (microsecond >> 8) & 0xff, microsecond & 0xff);
}

function zoneOf({ offsetMicroseconds }: IsoTime): TimeZone | null {
  return offsetMicroseconds === null ? null : new TimeZone(offsetMicroseconds / 1e6);
}
