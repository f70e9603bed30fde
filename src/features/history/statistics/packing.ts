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

/** Receives a row. The array is reused for the next row, so that reading allocates nothing for each. */
export type RowVisitor = (name: string, numbers: Float64Array, index: number) => void;

/**
 * Passes each row to `visit`, in order.
 * @throws if the bytes are corrupt, before any row is visited
 */
export function unpack(packed: Buffer, visit: RowVisitor): void {
  const split = 4 + packed.readUInt32BE();
  const names = JSON.parse(inflate(packed.subarray(4, split)).toString()) as string[];
  const integers = readIntegers(inflate(packed.subarray(split)));
  const next = columnStarts(integers, names.length);
  const buffer = new Float64Array(next.length);
  const byLength: Float64Array[] = [];
  for (let row = 0; row < names.length; row += 1) {
    const length = integers[row] as number;
    const numbers = (byLength[length] ??= buffer.subarray(0, length));
    for (let column = 0; column < length; column += 1) {
      const at = next[column] as number;
      numbers[column] = integers[at] as number;
      next[column] = at + 1;
    }
    visit(names[row] as string, numbers, row);
  }
}

const inflate = (bytes: Buffer): Buffer =>
  inflateRawSync(bytes, { chunkSize: Math.max(constants.Z_DEFAULT_CHUNK, 4 * bytes.length) });

/** Returns the position of the first number of each column. The first `rows` integers are the lengths of the rows. */
function columnStarts(integers: Float64Array, rows: number): Uint32Array {
  const lengths = integers.subarray(0, rows);
  if (lengths.reduce((sum, length) => (length < 0 ? NaN : sum + length), rows) !== integers.length)
    throw new RangeError('the lengths of the rows do not match their numbers');
  const rowsByLength = new Uint32Array(lengths.reduce((max, length) => Math.max(max, length), 0) + 1);
  for (const length of lengths) rowsByLength[length] = (rowsByLength[length] as number) + 1;
  let [end, height] = [rows, rows];
  return rowsByLength.subarray(0, -1).map((ended) => (end += height -= ended) - height);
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
  for (let at = 0; at < bytes.length;) {
    let byte = bytes[at++] as number;
    const isNegative = (byte & 1) === 1;
    let value = (byte & 127) >> 1;
    for (let factor = 64; byte >= 128; factor *= 128) {
      byte = bytes[at++] ?? 0;
      value += (byte & 127) * factor;
    }
    integers[count++] = isNegative ? -value - 1 : value;
  }
  return integers.subarray(0, count);
}
