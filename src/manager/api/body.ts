/**
 * Parses JSON request bodies with the same parser as the worker, so a task runs with exactly the values that were sent.
 * Integers of any size are preserved, and NaN and Infinity are rejected. An oversized body is rejected as soon as it
 * exceeds the limit, without waiting for the rest of the upload.
 */
import { promisify } from 'node:util';
import { brotliDecompress, gunzip, inflate } from 'node:zlib';
import type { Request } from 'express';
import getRawBody, { type RawBodyError } from 'raw-body';
import { decodeText } from '../../config/read-text.ts';
import { DecodeError, InputError } from '../../errors.ts';
import { loads } from '../../protocol/serializers/json.ts';
import { httpError } from './problem.ts';

const DECODERS = { gzip: promisify(gunzip), deflate: promisify(inflate), br: promisify(brotliDecompress) } as const;

/**
 * Parses a JSON body into `request.body`. Call it only after the caller's role has been checked.
 * @param limit - maximum body size in bytes, both as sent and after decompression.
 */
export async function readJsonBody(request: Request, limit: number): Promise<void> {
  const { 'transfer-encoding': transfer, 'content-length': length = '0' } = request.headers;
  if (transfer === undefined && Number(length) === 0) return;
  if (request.is(['json', '+json']) === false)
    throw httpError(415, 'the body must be JSON, with the header Content-Type: application/json');
  const encoding = request.headers['content-encoding']?.toLowerCase() ?? 'identity';
  if (encoding !== 'identity' && !Object.hasOwn(DECODERS, encoding))
    throw httpError(415, `the content encoding ${encoding} is not known; use gzip, deflate or br`);
  const sent = await getRawBody(request, { limit, length: transfer === undefined ? length : null }).catch(
    (cause: unknown) => {
      // Discard the rest, so that the client does not block while sending and can receive the error response.
      request.resume();
      const isTooLarge = (cause as RawBodyError).status === 413;
      throw isTooLarge ? tooLarge(limit) : httpError(400, 'the connection closed before the body was complete');
    },
  );
  const bytes = encoding === 'identity' ? sent : await decode(sent, encoding as keyof typeof DECODERS, limit);
  if (bytes.length > 0) request.body = parse(bytes);
}

function tooLarge(limit: number): Error {
  return httpError(413, `the body is larger than ${limit} bytes`);
}

let lastDecoding: Promise<unknown> = Promise.resolve();

/**
 * Decompresses one body at a time in this process. A few bytes of brotli can make a decoder fill a window of 16 MiB
 * before it returns anything, whatever the limit. The body is complete by now, so a slow upload delays no other request.
 */
async function decode(bytes: Buffer, encoding: keyof typeof DECODERS, limit: number): Promise<Buffer> {
  const decoding = lastDecoding.then(() => DECODERS[encoding](bytes, { maxOutputLength: limit }));
  lastDecoding = decoding.then(ignore, ignore);
  try {
    return await decoding;
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (code === 'ERR_BUFFER_TOO_LARGE') throw tooLarge(limit);
    throw httpError(400, `the body cannot be read: it is not compressed as its Content-Encoding says (${message})`);
  }
}

const ignore = (): void => undefined;

function parse(bytes: Buffer): unknown {
  const text = decodeText(bytes);
  const rejectBody = (message: string): never => {
    throw new InputError('the body is not valid JSON', [{ path: '', message }]);
  };
  if (typeof text !== 'string') return rejectBody(`line ${text.invalidLine} is not UTF-8`);
  let value: unknown;
  try {
    value = loads(text);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return rejectBody(error.message);
  }
  const path = findNonFinite(value);
  if (path !== null) {
    throw new InputError('the body contains an invalid number', [
      { path: path.join('.'), message: 'must be an integer or a finite number that fits into a double' },
    ]);
  }
  return value;
}

/**
 * Returns the path of the first NaN or infinite number in `value`, or null if there is none. Python parses `1e999` as
 * infinity, which standard JSON cannot represent.
 */
function findNonFinite(value: unknown): string[] | null {
  if (typeof value === 'number') return Number.isFinite(value) ? null : [];
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return null;
  for (const [key, item] of Object.entries(value)) {
    const path = typeof item === 'object' || typeof item === 'number' ? findNonFinite(item) : null;
    if (path !== null) return [key, ...path];
  }
  return null;
}
