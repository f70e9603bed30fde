/**
 * zstd compression. A frame must declare its content size, which Python's `zstandard` writes and kombu requires. That
 * size is checked against the limit before decoding.
 */
import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { DecodeError } from '../../errors.ts';
import { TooLargeError } from '../values/unsupported-value.ts';

const MAGIC = 0xfd2fb528;

/** Returns the content size declared in the header of the first frame (RFC 8878, 3.1.1.1). */
function declaredSizeOf(data: Buffer): number {
  if (data.length < 6 || data.readUInt32LE(0) !== MAGIC) throw new DecodeError('the content is not a zstd frame');
  const descriptor = data[4] ?? 0;
  const sizeFlag = descriptor >> 6;
  const isSingleSegment = (descriptor & 0x20) !== 0;
  if (sizeFlag === 0 && !isSingleSegment) throw new DecodeError('the zstd frame does not declare its content size');
  const at = 5 + (isSingleSegment ? 0 : 1) + ([0, 1, 2, 4][descriptor & 0x03] ?? 0);
  const bytes = 1 << sizeFlag;
  if (data.length < at + bytes) throw new DecodeError('zstd content ends too early');
  if (bytes === 8) return Number(data.readBigUInt64LE(at));
  return data.readUIntLE(at, bytes) + (bytes === 2 ? 256 : 0);
}

/** Without `pledgedSrcSize`, Node.js omits the content size from the frame, and Python cannot read it. */
export function zstdCompress(data: Buffer): Buffer {
  return zstdCompressSync(data, { pledgedSrcSize: data.length });
}

/** @throws DecodeError if the content exceeds `maxBytes`, or zlib's own error on corrupt data */
export function zstdDecompress(data: Buffer, maxBytes: number): Buffer {
  const size = declaredSizeOf(data);
  if (size > maxBytes) throw new TooLargeError(`zstd content decompresses to more than ${maxBytes} bytes`);
  const content = zstdDecompressSync(data, { maxOutputLength: Math.max(size, 1) });
  // Compare with the size in the frame header to detect truncated input. Node.js does not throw in that case, and
  // returns the part that it could decompress.
  if (content.length !== size) throw new DecodeError('zstd content is not of the size that its frame declares');
  return content;
}
