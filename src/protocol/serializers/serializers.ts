/**
 * Encodes and decodes payloads by content type. Counterpart: kombu/serialization.py, 5.6.2.
 *
 * The content type is checked against the accepted types before any data is read. Pickles are decoded as plain data and
 * never execute code.
 */
import { types } from 'node:util';
import { ConfigError, ContentDisallowedError, DecodeError, EncodeError } from '../../errors.ts';
import { loadPickle, loadStoredPickle } from '../pickle/read.ts';
import { dumpPickle } from '../pickle/write.ts';
import { decodeUtf8, toBuffer } from '../values/bytes.ts';
import { DecodeMemory } from '../values/decode-memory.ts';
import { describe } from '../values/encodable.ts';
import { dumps, loads, type LoadJson } from './json.ts';
import { parsableJson } from './json-limits.ts';
import { unpackMsgpack } from './msgpack-reader.ts';
import { packMsgpack } from './msgpack.ts';
import { findCustomSerializer, customSerializerNames } from './own-serializers.ts';
import { plainForm } from './verbatim.ts';
import { dumpYaml } from './yaml-dump.ts';
import { loadYaml } from './yaml.ts';

export interface EncodedPayload {
  readonly contentType: string;
  readonly contentEncoding: string;
  readonly data: string | Buffer;
}

export const JSON_TYPE = 'application/json';
export const MSGPACK_TYPE = 'application/x-msgpack';
export const YAML_TYPE = 'application/x-yaml';
const TEXT_TYPE = 'text/plain';
export const DATA_TYPE = 'application/data';
export const PICKLE_TYPE = 'application/x-python-serialize';

/** Maps serializer names to the content types used in messages. */
const CONTENT_TYPES = new Map([
  ['json', JSON_TYPE],
  ['msgpack', MSGPACK_TYPE],
  ['yaml', YAML_TYPE],
  ['x-yaml', YAML_TYPE],
  ['text', TEXT_TYPE],
  ['raw', DATA_TYPE],
  ['pickle', PICKLE_TYPE],
]);

/** Content types that are always accepted, because their data is never interpreted. */
const TRUSTED = new Set([DATA_TYPE, 'application/text']);

const known = (): string => [...CONTENT_TYPES.keys(), ...customSerializerNames()].join(', ');

const unknown = (name: string): string =>
  `unknown serializer "${name}" (known: ${known()}). A custom serializer needs registerSerializer() in the module of the app`;

/** Returns the content type for a serializer name. A MIME type is returned unchanged. */
export function contentTypeOf(name: string): string | undefined {
  return name.includes('/') ? name : (CONTENT_TYPES.get(name) ?? findCustomSerializer(name)?.contentType);
}

/** Returns the name of the serializer that reads a content type in this process. */
export function serializerOf(contentType: string | null | undefined): string | undefined {
  return [...customSerializerNames(), ...CONTENT_TYPES.keys()].find((name) => contentTypeOf(name) === contentType);
}

/**
 * Builds the set of accepted content types from serializer names (`json`, `msgpack`, `yaml`, `pickle`, `text`, `raw`)
 * or MIME types.
 * @throws ConfigError if a name is unknown
 */
export function acceptSet(names: Iterable<string>): ReadonlySet<string> {
  const accepted = new Set<string>();
  for (const name of names) {
    const contentType = contentTypeOf(name);
    if (contentType === undefined) throw new ConfigError(unknown(name));
    accepted.add(contentType);
  }
  return accepted;
}

const typeOf = (contentType: string | null | undefined): string =>
  contentType === null || contentType === undefined || contentType === '' ? DATA_TYPE : contentType;

/** Returns true if `decodePayload` accepts the content type. A missing content type means application/data. */
export function isAccepted(contentType: string | null | undefined, accept: ReadonlySet<string>): boolean {
  const type = typeOf(contentType);
  return TRUSTED.has(type) || accept.has(type);
}

/**
 * Serializes a payload. If `serializer` is null, a string becomes text/plain, bytes become application/data, and
 * anything else becomes JSON. For UTF-8 formats, `data` is returned as a string, so that the caller converts it to
 * bytes only once.
 * @throws EncodeError
 */
export function encodePayload(value: unknown, serializer: string | null): EncodedPayload {
  const custom = serializer === null ? undefined : findCustomSerializer(serializer);
  if (custom !== undefined)
    return {
      contentType: custom.contentType,
      contentEncoding: custom.contentEncoding,
      data: custom.encode(plainForm(value)),
    };
  switch (serializer === null ? defaultTypeOf(value) : contentTypeOf(serializer)) {
    case JSON_TYPE:
      return { contentType: JSON_TYPE, contentEncoding: 'utf-8', data: dumps(value) };
    case MSGPACK_TYPE:
      return { contentType: MSGPACK_TYPE, contentEncoding: 'binary', data: packMsgpack(value) };
    case YAML_TYPE:
      return { contentType: YAML_TYPE, contentEncoding: 'utf-8', data: dumpYaml(value) };
    case TEXT_TYPE:
      return { contentType: TEXT_TYPE, contentEncoding: 'utf-8', data: asText(value) };
    case DATA_TYPE:
      if (typeof value === 'string') return { contentType: DATA_TYPE, contentEncoding: 'utf-8', data: asText(value) };
      if (!types.isUint8Array(value)) throw new EncodeError(`raw takes bytes or a string, not ${describe(value)}`);
      return { contentType: DATA_TYPE, contentEncoding: 'binary', data: toBuffer(value) };
    case PICKLE_TYPE:
      return { contentType: PICKLE_TYPE, contentEncoding: 'binary', data: dumpPickle(value) };
    default:
      throw new EncodeError(unknown(String(serializer)));
  }
}

function defaultTypeOf(value: unknown): string {
  if (typeof value === 'string') return TEXT_TYPE;
  return types.isUint8Array(value) ? DATA_TYPE : JSON_TYPE;
}

function asText(value: unknown): string {
  if (typeof value !== 'string') throw new EncodeError(`text takes a string, not ${describe(value)}`);
  if (!value.isWellFormed()) throw new EncodeError('the string contains a lone surrogate, which UTF-8 cannot encode');
  return value;
}

/**
 * Deserializes a payload from bytes, or from a string if the envelope carried one. An accepted content type without a
 * decoder yields a string, or bytes if the encoding is binary. An empty payload is returned unchanged.
 * @param contentType if missing or empty, application/data is assumed
 * @param accept the accepted content types, from `acceptSet`
 * @throws ContentDisallowedError if the content type is not accepted. The data is not read in that case.
 * @throws DecodeError
 */
export function decodePayload(
  data: Buffer | string,
  contentType: string | null | undefined,
  contentEncoding: string | null | undefined,
  accept: ReadonlySet<string>,
  loadJson: LoadJson = loads,
): unknown {
  const type = typeOf(contentType);
  if (!isAccepted(type, accept)) {
    const accepted = [...accept].join(', ');
    throw new ContentDisallowedError(`content type "${type.slice(0, 80)}" is not accepted (accepted: ${accepted})`);
  }
  if (data.length === 0) return data;
  const custom = findCustomSerializer(type);
  if (custom !== undefined) return custom.decode(data);
  switch (type) {
    case JSON_TYPE:
      return loadJson(parsableJson(data));
    case MSGPACK_TYPE:
      if (typeof data === 'string') throw new DecodeError('msgpack is bytes, but the envelope carries text');
      return unpackMsgpack(data);
    case PICKLE_TYPE:
      if (typeof data === 'string') throw new DecodeError('a pickle is bytes, but the envelope carries text');
      return loadPickle(data);
    case YAML_TYPE:
      return loadYaml(typeof data === 'string' ? data : (decodeText(data, 'utf-8') as string));
    default:
      return typeof data === 'string' ? data : decodeText(data, contentEncoding ?? '');
  }
}

/**
 * Like `decodePayload`, for a value in a result backend, where a pickle may contain more classes than in a message.
 * @param state - see `loadStoredPickle`
 */
export function decodeStored(
  data: Buffer | string,
  contentType: string | undefined,
  accept: ReadonlySet<string>,
  state?: string,
  loadJson?: LoadJson,
): unknown {
  const isPickle = contentType === PICKLE_TYPE && findCustomSerializer(PICKLE_TYPE) === undefined;
  if (isPickle && isAccepted(PICKLE_TYPE, accept) && typeof data !== 'string' && data.length > 0) {
    return loadStoredPickle(data, state);
  }
  return decodePayload(data, contentType, null, accept, loadJson);
}

function decodeText(data: Buffer, contentEncoding: string): string | Buffer {
  const encoding = contentEncoding === '' ? 'utf-8' : contentEncoding.toLowerCase();
  if (encoding === 'binary' || encoding === 'ascii-8bit') return data;
  new DecodeMemory().reserve(data.length);
  switch (encoding) {
    case 'utf-8':
    case 'utf8':
      return decodeUtf8(data);
    case 'ascii':
    case 'us-ascii':
      if (data.some((byte) => byte > 0x7f)) throw new DecodeError('the bytes are not ASCII');
      return data.toString('latin1');
    case 'latin-1':
    case 'latin1':
    case 'iso-8859-1': // not via TextDecoder, which decodes these as windows-1252, unlike Python
      return data.toString('latin1');
    default:
      try {
        return new TextDecoder(encoding, { fatal: true }).decode(data);
      } catch (cause) {
        throw new DecodeError(`cannot decode content in encoding "${encoding.slice(0, 80)}"`, { cause });
      }
  }
}
