/**
 * Decompresses xz data as written by Python's `lzma` module. The WebAssembly decoder streams its output in 64 KB
 * blocks, so it can be stopped at the size limit. It also rejects input that requests an oversized dictionary.
 */
import xz from 'xz-decompress';
import { BoundedOutput } from './bounded-output.ts';

/** Rejects with DecodeError if the output exceeds `maxBytes`, or with the decoder's own error on corrupt data. */
export async function xzDecompress(data: Buffer, maxBytes: number): Promise<Buffer> {
  const output = new BoundedOutput(maxBytes);
  // The loop cancels the stream if it ends early, as at the size limit. The WebAssembly decoder is shared and handles one
  // stream at a time, so an unfinished stream would block every later decompression.
  for await (const chunk of new xz.XzReadableStream(ReadableStream.from([data]))) output.write(chunk);
  return output.toBuffer();
}
