/**
 * Decodes msgpack like Python's `unpackb(raw=False, strict_map_key=True)`.
 *
 * msgpackr is not used for decoding, because it trusts the declared sizes, renames the key `__proto__`, and builds
 * regular expressions, errors and record classes from extension types that Python never writes. This decoder checks
 * every declared size against the remaining input.
 */
import { DecodeError } from '../../errors.ts';
import { decodeUtf8 } from '../values/bytes.ts';
import { DecodeMemory, Size, type Shape } from '../values/decode-memory.ts';
import { MAX_DEPTH, MAX_READ_DEPTH } from '../values/encodable.ts';
import { MAX_ASSIGNED_KEYS, setOwn } from '../values/own-property.ts';
import { narrowInt } from '../values/python-number.ts';
import { UnsupportedValueError } from '../values/unsupported-value.ts';

const TIMESTAMP_EXTENSION = -1;

class MsgpackReader {
  readonly #data: Buffer;
  readonly #memory = new DecodeMemory();
  #at = 0;

  constructor(data: Buffer) {
    this.#data = data;
  }

  read(): unknown {
    const value = this.#value(1);
    if (this.#at !== this.#data.length) this.#fail(`${this.#data.length - this.#at} bytes follow the value`);
    return value;
  }

  #fail(reason: string): never {
    throw new DecodeError(`invalid msgpack at byte ${this.#at}: ${reason}`);
  }

  /** Advances by `size` bytes and returns the previous offset. */
  #take(size: number): number {
    const start = this.#at;
    if (size > this.#data.length - start) this.#fail('it ends too early');
    this.#at += size;
    return start;
  }

  #uint(size: 1 | 2 | 4): number {
    return this.#data.readUIntBE(this.#take(size), size);
  }

  #value(depth: number): unknown {
    const code = this.#data[this.#take(1)] ?? 0;
    if (code <= 0x7f) return code;
    if (code <= 0x8f) return this.#map(code & 0x0f, depth);
    if (code <= 0x9f) return this.#array(code & 0x0f, depth);
    if (code <= 0xbf) return this.#string(code & 0x1f);
    if (code >= 0xe0) return code - 0x100;
    switch (code) {
      case 0xc0:
        return null;
      case 0xc2:
        return false;
      case 0xc3:
        return true;
      case 0xc4:
        return this.#bytes(this.#uint(1));
      case 0xc5:
        return this.#bytes(this.#uint(2));
      case 0xc6:
        return this.#bytes(this.#uint(4));
      case 0xc7:
        return this.#extension(this.#uint(1));
      case 0xc8:
        return this.#extension(this.#uint(2));
      case 0xc9:
        return this.#extension(this.#uint(4));
      case 0xca:
        return this.#data.readFloatBE(this.#take(4));
      case 0xcb:
        return this.#data.readDoubleBE(this.#take(8));
      case 0xcc:
        return this.#uint(1);
      case 0xcd:
        return this.#uint(2);
      case 0xce:
        return this.#uint(4);
      case 0xcf:
        return narrowInt(this.#data.readBigUInt64BE(this.#take(8)));
      case 0xd0:
        return this.#data.readInt8(this.#take(1));
      case 0xd1:
        return this.#data.readInt16BE(this.#take(2));
      case 0xd2:
        return this.#data.readInt32BE(this.#take(4));
      case 0xd3:
        return narrowInt(this.#data.readBigInt64BE(this.#take(8)));
      case 0xd9:
        return this.#string(this.#uint(1));
      case 0xda:
        return this.#string(this.#uint(2));
      case 0xdb:
        return this.#string(this.#uint(4));
      case 0xdc:
        return this.#array(this.#uint(2), depth);
      case 0xdd:
        return this.#array(this.#uint(4), depth);
      case 0xde:
        return this.#map(this.#uint(2), depth);
      case 0xdf:
        return this.#map(this.#uint(4), depth);
      default:
        if (code >= 0xd4 && code <= 0xd8) return this.#extension(1 << (code - 0xd4));
        return this.#fail(`the code 0x${code.toString(16)} is not used`);
    }
  }

  #string(size: number): string {
    const start = this.#take(size);
    this.#memory.reserve(Size.text + size);
    return decodeUtf8(this.#data.subarray(start, this.#at));
  }

  /** Returns a copy of the bytes, so that the value does not keep the whole message buffer in memory. */
  #bytes(size: number): Buffer {
    const start = this.#take(size);
    this.#memory.reserve(Size.set);
    return Buffer.from(this.#data.subarray(start, this.#at));
  }

  #extension(size: number): Date {
    const type = this.#data.readInt8(this.#take(1));
    const start = this.#take(size);
    if (type !== TIMESTAMP_EXTENSION) this.#fail(`extension type ${type} is not known`);
    this.#memory.reserve(Size.object);
    let seconds: number;
    let nanoseconds = 0;
    if (size === 4) {
      seconds = this.#data.readUInt32BE(start);
    } else if (size === 8) {
      nanoseconds = this.#data.readUInt32BE(start) >>> 2;
      seconds = (this.#data.readUInt32BE(start) & 0x3) * 0x1_0000_0000 + this.#data.readUInt32BE(start + 4);
    } else if (size === 12) {
      nanoseconds = this.#data.readUInt32BE(start);
      seconds = Number(this.#data.readBigInt64BE(start + 4));
    } else {
      return this.#fail(`a timestamp cannot have ${size} bytes`);
    }
    const date = new Date(seconds * 1000 + Math.floor(nanoseconds / 1_000_000));
    if (Number.isNaN(date.getTime())) this.#fail('the timestamp is out of range');
    return date;
  }

  #enter(count: number, bytesEach: number, depth: number): void {
    if (depth > MAX_READ_DEPTH) throw new UnsupportedValueError(`msgpack is nested more than ${MAX_DEPTH} levels deep`);
    if (count * bytesEach > this.#data.length - this.#at) this.#fail('it ends too early');
    this.#memory.reserve(Size.dict + count * Size.scalar);
  }

  #array(count: number, depth: number): unknown[] {
    this.#enter(count, 1, depth);
    // An array that grows by `push` takes room for at least 17 items.
    // oxlint-disable-next-line unicorn/no-new-array -- the argument is the length
    const items = new Array<unknown>(count);
    for (let index = 0; index < count; index += 1) items[index] = this.#value(depth + 1);
    return items;
  }

  #map(count: number, depth: number): Record<string, unknown> {
    this.#enter(count, 2, depth);
    const object: Record<string, unknown> = {};
    let shape: Shape | undefined;
    for (let index = 0; index < count; index += 1) {
      const key = this.#value(depth + 1);
      if (typeof key !== 'string') this.#fail('a key is not a string');
      shape = this.#memory.reserveKey(key, shape, MAX_ASSIGNED_KEYS);
      setOwn(object, key, this.#value(depth + 1));
    }
    return object;
  }
}

/** @throws DecodeError */
export function unpackMsgpack(data: Buffer): unknown {
  return new MsgpackReader(data).read();
}
