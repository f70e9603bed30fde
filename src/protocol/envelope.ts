/**
 * Reads and writes the envelope, which is kombu's JSON format for a message in Redis. The body is embedded as an
 * encoded string and is decoded only on demand.
 * Counterpart: kombu/transport/virtual/base.py (Message, prepare_message, decode_body), 5.6.2.
 * `headers` and `properties` are the parsed objects, not copies, so mutating them changes the envelope.
 */
import { randomUUID } from 'node:crypto';
import { DecodeError, EncodeError } from '../errors.ts';
import { decodeBase64 } from './values/bytes.ts';
import { decompress } from './compression/compression.ts';
import { dumps, loads, type LoadJson } from './serializers/json.ts';
import { skipValue } from './serializers/json-scan.ts';
import { decodePayload, type EncodedPayload } from './serializers/serializers.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { transient } from '../util/values/transient.ts';

/** Maximum nesting depth of an envelope. Python's parser fails at somewhat less than 1,000 levels, and real messages stay far below 100. */
const MAX_DEPTH = 100;

export interface Envelope {
  /** The payload, in the encoding named by `properties.body_encoding`. */
  body: string;
  /** Set by the code that has just encoded the body. Searching it for characters to escape would take 4 % of a send. */
  readonly isOwnBase64?: true;
  /** MIME type of the payload. Null means raw bytes. */
  contentType: string | null;
  /** Character set of the payload, or `binary`. */
  contentEncoding: string | null;
  headers: Record<string, unknown>;
  properties: Record<string, unknown>;
}

export interface ReadBodyOptions {
  /** Content types that may be decoded. */
  accept: ReadonlySet<string>;
  /** Maximum size of the body after decompression, in bytes. */
  maxBytes: number;
  /** Changes the serialized body, after decompression and before it is decoded. */
  readonly rewrite?: (body: Buffer | string) => Buffer;
}

/** Builds the envelope of a remote control command, a reply or an event, as kombu's producer does. */
export function envelopeOf(
  { data, contentType, contentEncoding }: EncodedPayload,
  headers: Envelope['headers'],
  route: { readonly exchange: string; readonly routingKey: string },
  deliveryMode: 1 | 2,
): Envelope {
  const properties = {
    delivery_mode: deliveryMode,
    delivery_info: { exchange: route.exchange, routing_key: route.routingKey },
    priority: 0,
    body_encoding: 'base64',
    delivery_tag: randomUUID(),
  };
  return { body: Buffer.from(data).toString('base64'), contentType, contentEncoding, headers, properties };
}

/**
 * Parses a serialized message. Missing headers are treated as empty, as in kombu.
 * @throws DecodeError if the input is not JSON, or lacks a body, properties or a delivery tag.
 */
export function decodeEnvelope(raw: string): Envelope {
  return toEnvelope(loads(raw));
}

/** Like `decodeEnvelope`, for JSON that is already parsed. */
export function toEnvelope(message: unknown): Envelope {
  if (!isPlainObject(message)) throw new DecodeError(`envelope is ${nameOf(message)} instead of an object`);
  const body = message['body'];
  if (typeof body !== 'string')
    throw new DecodeError(`envelope has a body that is ${nameOf(body)} instead of a string`);
  const headers = message['headers'] === undefined ? {} : message['headers'];
  if (!isPlainObject(headers))
    throw new DecodeError(`envelope has headers that are ${nameOf(headers)} instead of an object`);
  const properties = message['properties'];
  if (!isPlainObject(properties)) {
    throw new DecodeError(`envelope has properties that are ${nameOf(properties)} instead of an object`);
  }
  const tag = properties['delivery_tag'];
  if (typeof tag !== 'string') {
    throw new DecodeError(`envelope has a delivery tag that is ${nameOf(tag)} instead of a string`);
  }
  return transient({
    body,
    contentType: optionalString(message, 'content-type'),
    contentEncoding: optionalString(message, 'content-encoding'),
    headers,
    properties,
  });
}

/**
 * Serializes an envelope byte for byte as Python would, with the same key order and only ASCII characters.
 * @throws EncodeError if a header or property cannot be serialized, or is too deep for a worker.
 */
export function encodeEnvelope(envelope: Envelope): string {
  const rest = dumps({
    'content-encoding': envelope.contentEncoding,
    'content-type': envelope.contentType,
    headers: envelope.headers,
    properties: envelope.properties,
  });
  try {
    checkEnvelopeDepth(rest);
  } catch (cause) {
    throw new EncodeError(
      `a header, a stamp or a job's metadata is nested more than ${MAX_DEPTH - 2} levels deep, which no worker reads. Pass it as an argument`,
      { cause },
    );
  }
  const body = envelope.isOwnBase64 ? `"${envelope.body}"` : dumps(envelope.body);
  return `{"body": ${body}, ${rest.slice(1)}`;
}

/**
 * Checks the text, not the parsed value. If an object repeats a key, parsing keeps only the last value, but Python still
 * has to parse the dropped one. Counting brackets first skips the scan for ordinary messages.
 * @throws DecodeError
 */
export function checkEnvelopeDepth(text: string): void {
  if (count(text, '{') + count(text, '[') > MAX_DEPTH) skipValue(text, 0, MAX_DEPTH);
}

/** Counts the occurrences of a character, and stops once there are more than MAX_DEPTH. */
function count(text: string, character: string): number {
  let found = 0;
  for (let at = text.indexOf(character); at !== -1 && found <= MAX_DEPTH; at = text.indexOf(character, at + 1))
    found += 1;
  return found;
}

/**
 * Returns the body as bytes, still serialized and possibly compressed.
 * @throws DecodeError if the body encoding is unknown or the body is not valid in that encoding.
 */
export function bodyBytes(envelope: Envelope): Buffer {
  const encoding = envelope.properties['body_encoding'];
  if (encoding === 'base64') return base64Bytes(envelope.body);
  if (isText(encoding)) return Buffer.from(envelope.body, 'utf8');
  throw new DecodeError(`unknown body encoding ${formatValue(encoding)} (known: base64, utf-8)`);
}

/**
 * Decodes, decompresses and deserializes the body. Returns a promise only if the decompressor is asynchronous.
 * @throws DecodeError if any of these steps fails. If a promise is returned, it rejects instead.
 * @throws ContentDisallowedError if the content type is not in `options.accept`.
 */
export function readBody(envelope: Envelope, options: ReadBodyOptions, loadJson?: LoadJson): unknown {
  const { contentType, contentEncoding } = envelope;
  const decode = (data: Buffer | string): unknown =>
    decodePayload(options.rewrite?.(data) ?? data, contentType, contentEncoding, options.accept, loadJson);
  const compression = envelope.headers['compression'];
  if (!compression) return decode(isText(envelope.properties['body_encoding']) ? envelope.body : bodyBytes(envelope));
  if (typeof compression !== 'string')
    throw new DecodeError(`compression header is ${formatValue(compression)}, not a name`);
  const data = decompress(bodyBytes(envelope), compression, options.maxBytes);
  return Buffer.isBuffer(data) ? decode(data) : data.then(decode);
}

/** True if the body is plain text that needs no base64 decoding. */
function isText(encoding: unknown): boolean {
  return !encoding || (typeof encoding === 'string' && encoding.toLowerCase() === 'utf-8');
}

/**
 * Decodes base64 like Python. Unlike Python, Node.js skips invalid characters and accepts `-_` for `+/`. Its result is
 * therefore used only if it has exactly the expected length and the input contains neither `-` nor `_`.
 */
function base64Bytes(body: string): Buffer {
  const bytes = Buffer.from(body, 'base64');
  const padding = body.endsWith('==') ? 2 : body.endsWith('=') ? 1 : 0;
  const isPlain = bytes.length === (body.length / 4) * 3 - padding && !body.includes('-') && !body.includes('_');
  return isPlain ? bytes : decodeBase64(body);
}

function optionalString(message: Record<string, unknown>, name: string): string | null {
  const value = message[name] ?? null;
  if (value === null || typeof value === 'string') return value;
  throw new DecodeError(`envelope has a ${name} that is ${nameOf(value)} instead of a string`);
}

function nameOf(value: unknown): string {
  if (value === undefined) return 'missing';
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' ? 'an extended type' : `a ${typeof value}`;
}

function formatValue(value: unknown): string {
  const text = typeof value === 'string' ? JSON.stringify(value) : nameOf(value);
  return text.length > 80 ? `${text.slice(0, 80)}...` : text;
}
