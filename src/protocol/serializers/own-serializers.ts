/**
 * Custom serializers, for interoperating with Python programs that register their own with kombu. Counterpart: register
 * in kombu/serialization.py, 5.7.0.
 */
import { types } from 'node:util';
import { ConfigError, DecodeError, EncodeError } from '../../errors.ts';
import { globalSingleton } from '../../util/values/global-singleton.ts';
import { decodeUtf8, toBuffer } from '../values/bytes.ts';
import { dumps, loads } from './json.ts';
import { describe } from '../values/encodable.ts';

/** The content type and the two functions of a custom serializer. */
export interface SerializerOptions {
  /** The MIME type to set on messages, such as `application/x-orjson`. */
  readonly contentType: string;
  /**
   * With `binary`, `encode` must return bytes and `decode` receives a Buffer. With `utf-8`, both use strings.
   * @defaultValue 'utf-8'
   */
  readonly contentEncoding?: 'utf-8' | 'binary';
  /** Serializes a message body or a result. For a task message, the value is `[args, kwargs, options]`. */
  readonly encode: (value: unknown) => string | Uint8Array;
  /** Parses what `encode` has produced. It receives a string or a Buffer, depending on `contentEncoding`. */
  readonly decode: (data: never) => unknown;
}

/** The functions of the serializer `json`, for one of your own. Unlike `JSON.parse`, they keep Python's long integers exact. */
export const jsonCodec: {
  /** Writes a value as kombu's JSON. */
  readonly encode: (value: unknown) => string;
  /** Reads kombu's JSON. An integer beyond 2^53 becomes a bigint. */
  readonly decode: (text: string) => unknown;
} = { encode: dumps, decode: loads };

export interface CustomSerializer {
  readonly contentType: string;
  readonly contentEncoding: 'utf-8' | 'binary';
  readonly encode: (value: unknown) => string | Buffer;
  readonly decode: (data: string | Buffer) => unknown;
}

const BUILT_IN = /^(?:json|yaml|x-yaml|msgpack|text|raw|pickle)$/iu;
const BUILT_IN_TYPE = /^(?:application\/(?:x-msgpack|x-yaml|data|text|x-python-serialize)|text\/plain)$/iu;

const registered = globalSingleton('serializers', () => new Map<string, CustomSerializer>());

/**
 * Registers a custom serializer for messages and results. This is compatible with Python programs that call
 * `kombu.serialization.register` with the same name.
 *
 * Call it in your app's module. You can then use the name in settings such as `accept_content` and `task_serializer`.
 * As in kombu, a serializer with the content type `application/json` decodes all messages of that type.
 *
 * @throws ConfigError if the name or content type is invalid or belongs to a built-in serializer, except for
 * `application/json`
 */
export function registerSerializer(name: string, options: SerializerOptions): void {
  const { contentType, contentEncoding = 'utf-8', encode, decode } = options;
  if (typeof name !== 'string' || name === '' || name.includes('/'))
    throw new ConfigError(`a serializer has a name such as "orjson", not ${JSON.stringify(name)}`);
  if (typeof contentType !== 'string' || !contentType.includes('/'))
    throw new ConfigError(`serializer "${name}" needs a contentType such as "application/x-${name}"`);
  if (typeof encode !== 'function' || typeof decode !== 'function')
    throw new ConfigError(`serializer "${name}" needs the functions encode and decode`);
  if (BUILT_IN.test(name) || BUILT_IN_TYPE.test(contentType))
    throw new ConfigError(`serializer "${name}" (${contentType}) would replace a built-in serializer`);
  addSerializer(name, {
    contentType,
    contentEncoding,
    encode: (value) => checkEncoded(name, contentEncoding, callEncoder(name, encode, value)),
    decode: (data) => {
      const given = contentEncoding === 'utf-8' ? asText(data) : asBytes(data);
      try {
        return decode(given as never);
      } catch (cause) {
        throw new DecodeError(`serializer "${name}" cannot read this: ${String(cause)}`, { cause });
      }
    },
  });
}

/**
 * Registers a serializer without validation. celeriac's internal serializers use this, because they may have a generic
 * content type such as `application/data`.
 */
export function addSerializer(name: string, serializer: CustomSerializer): void {
  registered.set(name, serializer);
}

/** Finds a custom serializer by name or by content type. */
export function findCustomSerializer(name: string): CustomSerializer | undefined {
  if (registered.size === 0) return undefined;
  return registered.get(name) ?? [...registered.values()].find(({ contentType }) => contentType === name);
}

export function customSerializerNames(): string[] {
  return [...registered.keys()];
}

function callEncoder(name: string, encode: SerializerOptions['encode'], value: unknown): unknown {
  try {
    return encode(value);
  } catch (cause) {
    throw new EncodeError(`serializer "${name}" cannot write this: ${String(cause)}`, { cause });
  }
}

function checkEncoded(name: string, contentEncoding: string, encoded: unknown): string | Buffer {
  if (typeof encoded === 'string' && contentEncoding === 'utf-8' && encoded.isWellFormed()) return encoded;
  if (types.isUint8Array(encoded)) return toBuffer(encoded);
  const wanted = contentEncoding === 'utf-8' ? 'a well-formed string' : 'bytes';
  throw new EncodeError(`serializer "${name}" must return ${wanted}, not ${describe(encoded)}`);
}

const asText = (data: string | Buffer): string => (typeof data === 'string' ? data : decodeUtf8(data));
const asBytes = (data: string | Buffer): Buffer => (typeof data === 'string' ? Buffer.from(data) : data);
