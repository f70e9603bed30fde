/**
 * Compression of stored results. The format is `\0celery-compressed\0`, the content type, `\0`, and the compressed
 * bytes. The prefix identifies a compressed result, so it can be read regardless of the reader's own compression
 * setting.
 * Counterpart: compress_payload and decompress_payload of celery/backends/base.py, 5.7.0.
 */
import { DecodeError } from '../../errors.ts';
import { compressorOf, decompress } from './compression.ts';

const PREFIX = Buffer.from('\0celery-compressed\0');
const SEPARATOR = Buffer.from([0]);

/** Compresses a serialized result and adds the prefix that marks it as compressed. */
export type ResultCompressor = (payload: Buffer | string) => Buffer;

/** @throws EncodeError if the format is unknown or can only be decompressed. */
export async function resultCompressor(name: string): Promise<ResultCompressor> {
  const compress = await compressorOf(name);
  return (payload) => {
    const { data, contentType } = compress(payload);
    return Buffer.concat([PREFIX, Buffer.from(contentType), SEPARATOR, data]);
  };
}

export function isCompressed(payload: Buffer): boolean {
  // Fast path: checking the first byte rules out almost all uncompressed results.
  return payload[0] === 0 && payload.subarray(0, PREFIX.length).equals(PREFIX);
}

/**
 * Returns the original payload of a compressed result.
 * @param maxBytes maximum size of the decompressed payload.
 * @throws DecodeError if the result is corrupt or too large.
 */
export async function decompressResult(payload: Buffer, maxBytes: number): Promise<Buffer> {
  const end = payload.indexOf(0, PREFIX.length);
  if (end < 0) throw new DecodeError('a compressed result does not say how it was compressed');
  return decompress(payload.subarray(end + 1), payload.toString('latin1', PREFIX.length, end), maxBytes);
}
