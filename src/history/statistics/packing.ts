/**
 * Packs named rows of integers into few bytes. The names, the lengths of the rows and the numbers are compressed apart,
 * the numbers column by column, because similar values then stand together.
 */
import { constants, deflateRawSync, inflateRawSync } from 'node:zlib';

export interface NamedRow {
  readonly name: string;
  readonly numbers: readonly number[];
}

export function pack(rows: readonly NamedRow[]): Buffer {
  const bytes: number[] = [];
  for (const { numbers } of rows) writeInteger(bytes, numbers.length);
  for (let column = 0, rest = rows; rest.length > 0; column += 1) {
    rest = rest.filter(({ numbers }) => numbers.length > column);
    for (const { numbers } of rest) writeInteger(bytes, numbers[column] ?? 0);
  }
  const names = deflateRawSync(JSON.stringify(rows.map(({ name }) => name)));
  const header = Buffer.alloc(4);
  header.writeUInt32BE(names.length);
  return Buffer.concat([header, names, deflateRawSync(Buffer.from(bytes), { strategy: constants.Z_RLE })]);
}

/** @throws if the bytes are corrupt */
export function unpack(packed: Buffer): NamedRow[] {
  const split = 4 + packed.readUInt32BE();
  const names = JSON.parse(inflateRawSync(packed.subarray(4, split)).toString()) as string[];
  const integers = readIntegers(inflateRawSync(packed.subarray(split)));
  const lengths = integers.subarray(0, names.length);
  if (lengths.reduce((sum, length) => sum + Math.abs(length), names.length) !== integers.length)
    throw new RangeError('the lengths of the rows do not match their numbers');
  const heights: number[] = [];
  for (const length of lengths) for (let at = 0; at < length; at += 1) heights[at] = (heights[at] ?? 0) + 1;
  // The position of the next number of each column.
  let end = names.length;
  const next = heights.map((height) => (end += height) - height);
  return names.map((name, row) => {
    const numbers: number[] = [];
    for (let column = 0; column < (lengths[row] ?? 0); column += 1) {
      const at = next[column] ?? 0;
      numbers.push(integers[at] ?? 0);
      next[column] = at + 1;
    }
    return { name, numbers };
  });
}

/** Writes a zigzag varint: the sign in the lowest bit, then seven bits per byte. */
function writeInteger(bytes: number[], value: number): void {
  let rest = value < 0 ? -2 * value - 1 : 2 * value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128);
  bytes.push(rest);
}

function readIntegers(bytes: Buffer): Float64Array {
  const integers = new Float64Array(bytes.length);
  let count = 0;
  for (let at = 0, value = 0, factor = 1; at < bytes.length; at += 1) {
    const byte = bytes[at] ?? 0;
    value += (byte & 127) * factor;
    factor *= 128;
    if (byte >= 128) continue;
    integers[count++] = value % 2 === 0 ? value / 2 : -(value + 1) / 2;
    value = 0;
    factor = 1;
  }
  return integers.subarray(0, count);
}
