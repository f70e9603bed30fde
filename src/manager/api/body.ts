/**
 * Parses JSON request bodies with the same parser as the worker, so a task runs with exactly the values that were sent.
 * Integers of any size are preserved, and NaN and Infinity are rejected. An oversized body is rejected as soon as it
 * exceeds the limit, without waiting for the rest of the upload.
 */
import type { Readable } from 'node:stream';
import { createBrotliDecompress, createGunzip, createInflate } from 'node:zlib';
import type { Request, RequestHandler } from 'express';
import { decodeText } from '../../config/read-text.ts';
import { jsonHint } from '../../config/env-values.ts';
import { DecodeError, InputError } from '../../errors.ts';
import { loads } from '../../protocol/serializers/json.ts';
import { httpError } from './problem.ts';

const DECODERS = { gzip: createGunzip, deflate: createInflate, br: createBrotliDecompress } as const;

/**
 * Returns middleware that parses a JSON body into `request.body`.
 * @param limit - maximum body size in bytes, measured after decompression.
 */
export function jsonBody(limit: number): RequestHandler {
  return async (request, _response, next) => {
    const { 'transfer-encoding': encoding, 'content-length': length = '0' } = request.headers;
    if (encoding === undefined && Number(length) === 0) {
      next();
      return;
    }
    if (request.is(['json', '+json']) === false)
      throw httpError(415, 'the body must be JSON, with the header Content-Type: application/json');
    if (Number(length) > limit) throw tooLarge(limit);
    const bytes = await readAll(request, decodedStream(request), limit);
    if (bytes.length > 0) request.body = parse(bytes);
    next();
  };
}

function tooLarge(limit: number): Error {
  return httpError(413, `the body is larger than ${limit} bytes`);
}

function decodedStream(request: Request): Readable {
  const name = request.headers['content-encoding']?.toLowerCase() ?? 'identity';
  if (name === 'identity') return request;
  if (!Object.hasOwn(DECODERS, name))
    throw httpError(415, `the content encoding ${name} is not known; use gzip, deflate or br`);
  return request.pipe(DECODERS[name as keyof typeof DECODERS]());
}

async function readAll(request: Request, source: Readable, limit: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  return new Promise((resolve, reject) => {
    const stop = (error: Error): void => {
      source.removeAllListeners('data');
      if (source !== request) {
        request.unpipe();
        source.destroy();
      }
      // The client may still be uploading. Keep reading and discarding its data, so that it does not block while
      // sending and can receive the error response.
      request.resume();
      reject(error);
    };
    source.on('data', (chunk: Buffer) => {
      size += chunk.length;
      if (size > limit) stop(tooLarge(limit));
      else chunks.push(chunk);
    });
    source.on('end', () => resolve(Buffer.concat(chunks)));
    source.on('error', (cause) => {
      const advice = source === request ? '' : `: it is not compressed as its Content-Encoding says (${cause.message})`;
      stop(Object.assign(new Error(`the body cannot be read${advice}`, { cause }), { status: 400 }));
    });
    // A request also closes once it has been read completely, which is before a decoder has finished.
    request.on('close', () => {
      if (!request.readableEnded) stop(httpError(400, 'the connection closed before the body was complete'));
    });
  });
}

/** Number of characters at the start of an invalid JSON body that are checked for common typos. */
const MAX_HINT_SCAN_CHARS = 10_000;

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
    return rejectBody(`${error.message}${jsonHint(text.slice(0, MAX_HINT_SCAN_CHARS))}`);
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
