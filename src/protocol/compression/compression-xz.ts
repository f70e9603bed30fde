/**
 * Decompresses xz data as written by Python's `lzma` module. The WebAssembly decoder streams its output in 64 KB
 * blocks, so it can be stopped at the size limit. It also rejects input that requests an oversized dictionary.
 */
import xz from 'xz-decompress';
import { BoundedOutput } from './bounded-output.ts';

/** Rejects with DecodeError if the output exceeds `maxBytes`, or with the decoder's own error on corrupt data. */
export async function xzDecompress(data: Buffer, maxBytes: number): Promise<Buffer> {
  const source = new ReadableStream<Uint8Array>({
    start(controller) {
      controller.enqueue(data);
      controller.close();
    },
  });
  const reader = new xz.XzReadableStream(source).getReader();
  const output = new BoundedOutput(maxBytes);
  let isDone = false;
  try {
    for (;;) {
      const chunk = await reader.read();
      isDone = chunk.done;
      if (chunk.done) return output.toBuffer();
      output.write(chunk.value);
    }
  } finally {
    // Cancel the stream if reading ended early, for example at the size limit. The WebAssembly decoder is shared and
    // handles one stream at a time, so an unfinished stream would block every later decompression.
    if (!isDone) await reader.cancel().catch(() => undefined);
  }
}
