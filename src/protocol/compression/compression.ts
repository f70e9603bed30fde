/**
 * Message compression, selected by name or MIME type. Counterpart: kombu/compression.py, 5.6.2.
 * zlib and brotli are synchronous, so the common cases need no promise. The other codecs are loaded on first use.
 * No decoder outputs more than `maxBytes` or allocates much more than that. zlib and brotli enforce it with
 * `maxOutputLength`, bzip2 and xz are stopped while streaming, and zstd is checked against the size declared in its
 * frame.
 */
import { brotliCompressSync, brotliDecompressSync, deflateSync, inflateSync } from 'node:zlib';
import { DecodeError, EncodeError } from '../../errors.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { saferepr } from '../values/saferepr.ts';
import { TooLargeError } from '../values/unsupported-value.ts';

export interface Compressed {
  readonly data: Buffer;
  /** MIME type to send in the message's `compression` header. */
  readonly contentType: string;
}

/** Compresses data synchronously, so that consecutive messages stay in order. */
export type Compressor = (data: Buffer | string) => Compressed;

interface Method {
  readonly contentType: string;
  readonly aliases: readonly string[];
  /** Loads the compression function. Absent for formats that can only be decompressed. */
  compressor?(): Compress | Promise<Compress>;
  decompress(data: Buffer, maxBytes: number): Buffer | Promise<Buffer>;
}

type Compress = (data: Buffer) => Buffer;

const METHODS: readonly Method[] = [
  {
    // Despite the name, kombu's "gzip" is Python's zlib format (RFC 1950), which has no gzip header.
    contentType: 'application/x-gzip',
    aliases: ['gzip', 'zlib'],
    compressor: () => (data) => deflateSync(data),
    decompress: (data, maxBytes) => inflateSync(data, { maxOutputLength: maxBytes }),
  },
  {
    contentType: 'application/x-brotli',
    aliases: ['brotli'],
    compressor: () => (data) => brotliCompressSync(data),
    decompress: (data, maxBytes) => brotliDecompressSync(data, { maxOutputLength: maxBytes }),
  },
  {
    contentType: 'application/zstd',
    aliases: ['zstd', 'zstandard'],
    compressor: async () => (await import('./compression-zstd.ts')).zstdCompress,
    decompress: async (data, maxBytes) => (await import('./compression-zstd.ts')).zstdDecompress(data, maxBytes),
  },
  {
    contentType: 'application/x-bz2',
    aliases: ['bzip2', 'bzip'],
    decompress: async (data, maxBytes) => (await import('./compression-bzip2.ts')).bzip2Decompress(data, maxBytes),
  },
  {
    contentType: 'application/x-lzma',
    aliases: ['lzma', 'xz'],
    decompress: async (data, maxBytes) => (await import('./compression-xz.ts')).xzDecompress(data, maxBytes),
  },
];

const BY_NAME = new Map(
  METHODS.flatMap((method) => [method.contentType, ...method.aliases].map((name) => [name, method])),
);

const known = (): string => METHODS.flatMap((method) => [...method.aliases, method.contentType]).join(', ');

/**
 * Formats a compression name for an error message. The name may come from a received signature, so it can have any
 * type.
 */
function formatName(name: unknown): string {
  return typeof name === 'string' ? `"${name.slice(0, 80)}"` : saferepr(name, 80);
}

/**
 * Returns the compressor for a name (`gzip`, `zlib`, `brotli`, `zstd`, `zstandard`) or MIME type, loading it if
 * necessary.
 * @throws EncodeError for an unknown name, and for bzip2 and lzma, which can only be decompressed.
 */
export function compressorOf(name: string): Compressor | Promise<Compressor> {
  const method = BY_NAME.get(name);
  if (method === undefined) throw new EncodeError(`unknown compression ${formatName(name)} (known: ${known()})`);
  const { contentType, aliases } = method;
  if (method.compressor === undefined)
    throw new EncodeError(`${aliases[0]} can be read but not written here; use gzip, brotli or zstd`);
  const ready =
    (compress: Compress): Compressor =>
    (data) => ({ data: compress(typeof data === 'string' ? Buffer.from(data, 'utf8') : data), contentType });
  const loaded = method.compressor();
  return loaded instanceof Promise ? loaded.then(ready) : ready(loaded);
}

/** Compresses a payload. @throws EncodeError if the format is unknown or can only be decompressed. */
export function compress(data: Buffer | string, name: string): Compressed | Promise<Compressed> {
  const compressor = compressorOf(name);
  return compressor instanceof Promise ? compressor.then((ready) => ready(data)) : compressor(data);
}

/** True if the name or MIME type denotes a format that can be decompressed. */
export const isCompression = (name: string): boolean => BY_NAME.has(name);

/** True if the format can also be written. */
export const canCompress = (name: string): boolean => BY_NAME.get(name)?.compressor !== undefined;

/**
 * Decompresses data. `name` is a MIME type, as found in the `compression` header, or an alias such as `gzip`.
 * @param maxBytes maximum output size, so that a small message cannot exhaust the memory.
 * @throws DecodeError (or rejects with it) if the name is unknown, the data is corrupt or truncated, or the output is
 * too large.
 */
export function decompress(data: Buffer, name: string, maxBytes: number): Buffer | Promise<Buffer> {
  const method = BY_NAME.get(name);
  if (method === undefined) throw new DecodeError(`unknown compression ${formatName(name)} (known: ${known()})`);
  const fail = (error: unknown): never => {
    throw toDecodeError(error, method.contentType, maxBytes);
  };
  try {
    const result = method.decompress(data, maxBytes);
    return result instanceof Promise ? result.catch(fail) : result;
  } catch (error) {
    return fail(error);
  }
}

function toDecodeError(error: unknown, contentType: string, maxBytes: number): DecodeError {
  if (error instanceof DecodeError) return error;
  if ((error as { code?: unknown }).code === 'ERR_BUFFER_TOO_LARGE') {
    return new TooLargeError(`${contentType} content decompresses to more than ${maxBytes} bytes`);
  }
  const reason = errorMessage(error);
  return new DecodeError(`cannot decompress ${contentType}: ${reason}`, { cause: error });
}
