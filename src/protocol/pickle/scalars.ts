/**
 * Two pickle encodings that Node.js does not provide: integers of any size, and UTF-8 that may contain lone surrogates.
 */
import { isUtf8 } from 'node:buffer';
import { decodeUtf8 } from '../values/bytes.ts';

/** Decodes a little-endian two's complement integer. */
export function decodeLong(bytes: Buffer): bigint {
  if (bytes.length === 0) return 0n;
  return BigInt.asIntN(bytes.length * 8, BigInt(`0x${Buffer.from(bytes).reverse().toString('hex')}`));
}

export function encodeLong(value: bigint): Buffer {
  const size = ((value < 0n ? ~value : value).toString(2).length >> 3) + 1;
  const digits = BigInt.asUintN(size * 8, value).toString(16);
  return Buffer.from(digits.padStart(size * 2, '0'), 'hex').reverse();
}

/** Equivalent of Python's `decode('utf-8', 'surrogatepass')`. @throws DecodeError if the bytes are invalid. */
export function decodeText(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString('utf8');
  let text = '';
  let start = 0;
  for (let at = bytes.indexOf(0xed); at !== -1; at = bytes.indexOf(0xed, at + 1)) {
    const second = bytes[at + 1] ?? 0;
    const third = bytes[at + 2] ?? 0;
    if ((second & 0xe0) !== 0xa0 || (third & 0xc0) !== 0x80) continue;
    text += decodeUtf8(bytes.subarray(start, at));
    text += String.fromCharCode(0xd000 | ((second & 0x3f) << 6) | (third & 0x3f));
    start = at + 3;
  }
  return text + decodeUtf8(bytes.subarray(start));
}

/** Equivalent of Python's `encode('utf-8', 'surrogatepass')`. */
export function encodeText(text: string): Buffer {
  if (text.isWellFormed()) return Buffer.from(text);
  return Buffer.concat(
    text.split(/([\ud800-\udfff])/u).map((part) => {
      if (part.isWellFormed()) return Buffer.from(part);
      const unit = part.charCodeAt(0);
      return Buffer.of(0xed, 0x80 | ((unit >> 6) & 0x3f), 0x80 | (unit & 0x3f));
    }),
  );
}
