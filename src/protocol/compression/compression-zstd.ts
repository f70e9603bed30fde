/**
 * zstd compression, using `node:zlib` on Node.js 22.15 and later, and WebAssembly otherwise. A frame must declare its
 * content size, which Python's `zstandard` writes and kombu requires. That size is checked against the limit before
 * decoding.
 */
import zlib from 'node:zlib';
import { DecodeError } from '../../errors.ts';

interface NativeZstd {
  zstdCompressSync(data: Buffer, options: { pledgedSrcSize: number }): Buffer;
  zstdDecompressSync(data: Buffer, options: { maxOutputLength: number }): Buffer;
}

interface Codec {
  compress(data: Buffer): Uint8Array;
  decompress(data: Buffer, size: number): Uint8Array;
}

const MAGIC = 0xfd2fb528;

function nativeCodec(): Codec | null {
  const { zstdCompressSync, zstdDecompressSync } = zlib as unknown as Partial<NativeZstd>;
  if (zstdCompressSync === undefined || zstdDecompressSync === undefined) return null;
  return {
    // Without `pledgedSrcSize`, Node.js omits the content size from the frame, and Python cannot read it.
    compress: (data) => zstdCompressSync(data, { pledgedSrcSize: data.length }),
    decompress: (data, size) => zstdDecompressSync(data, { maxOutputLength: Math.max(size, 1) }),
  };
}

async function wasmCodec(): Promise<Codec> {
  const zstd = await import('@bokuweb/zstd-wasm');
  await zstd.init();
  return { compress: (data) => zstd.compress(data), decompress: (data) => zstd.decompress(data) };
}

let codec: Promise<Codec> | undefined;

/** Loads the codec once per process. If loading fails, the next call tries again. */
function loadCodec(): Promise<Codec> {
  codec ??= Promise.resolve(nativeCodec() ?? wasmCodec()).catch((error: unknown) => {
    codec = undefined;
    throw error;
  });
  return codec;
}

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

export async function zstdCompressor(): Promise<(data: Buffer) => Buffer> {
  const ready = await loadCodec();
  return (data) => asBuffer(ready.compress(data));
}

/** Rejects with DecodeError if the content exceeds `maxBytes`, or with the codec's own error on corrupt data. */
export async function zstdDecompress(data: Buffer, maxBytes: number): Promise<Buffer> {
  const size = declaredSizeOf(data);
  if (size > maxBytes) throw new DecodeError(`zstd content decompresses to more than ${maxBytes} bytes`);
  const content = (await loadCodec()).decompress(data, size);
  // Compare with the size in the frame header to detect truncated input. Node.js does not throw in that case, and
  // returns the part that it could decompress.
  if (content.length !== size) throw new DecodeError('zstd content is not of the size that its frame declares');
  return asBuffer(content);
}

const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
