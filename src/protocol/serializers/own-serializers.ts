/** Serializers of the user's, for programs that registered theirs with kombu. Counterpart: register of kombu/serialization.py, 5.7.0. */
import { types } from 'node:util';
import { ConfigError, DecodeError, EncodeError } from '../../errors.ts';
import { oneForAllCopies } from '../../util/values/global-singleton.ts';
import { decodeUtf8, toBuffer } from '../values/bytes.ts';
import { describe } from '../values/encodable.ts';

export interface SerializerOptions {
  /** The MIME type that messages carry, as `application/x-orjson`. */
  readonly contentType: string;
  /** With `binary`, `encode` gives bytes and `decode` is given a Buffer; else both have text. @defaultValue 'utf-8' */
  readonly contentEncoding?: 'utf-8' | 'binary';
  /** What a message or a result holds: for the arguments of a task that is `[args, kwargs, options]`. */
  readonly encode: (value: unknown) => string | Uint8Array;
  readonly decode: (data: never) => unknown;
}

export interface OwnSerializer {
  readonly contentType: string;
  readonly contentEncoding: 'utf-8' | 'binary';
  readonly encode: (value: unknown) => string | Buffer;
  readonly decode: (data: string | Buffer) => unknown;
}

const BUILT_IN = /^(?:json|yaml|x-yaml|msgpack|text|raw|pickle)$/iu;
const BUILT_IN_TYPE = /^(?:application\/(?:x-msgpack|x-yaml|data|text|x-python-serialize)|text\/plain)$/iu;

const registered = oneForAllCopies('serializers', () => new Map<string, OwnSerializer>());

/**
 * Reads and writes messages and results as Python programs do that called `kombu.serialization.register` with the same name.
 * Settings such as `accept_content` and `task_serializer` know the name then. Call it in the module of your app.
 * With the content type `application/json` it reads all messages of that type, as in kombu.
 *
 * @throws ConfigError if it is a name or content type of celeriac's own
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
    throw new ConfigError(`serializer "${name}" (${contentType}) would replace one of celeriac's own`);
  keepSerializer(name, {
    contentType,
    contentEncoding,
    encode: (value) => checked(name, contentEncoding, guarded(name, encode, value)),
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

/** One that celeriac makes itself may have a content type that stands for anything. */
export function keepSerializer(name: string, serializer: OwnSerializer): void {
  registered.set(name, serializer);
}

/** By its name, or by its content type. */
export function ownSerializer(name: string): OwnSerializer | undefined {
  if (registered.size === 0) return undefined;
  return registered.get(name) ?? [...registered.values()].find(({ contentType }) => contentType === name);
}

export function ownSerializerNames(): string[] {
  return [...registered.keys()];
}

function guarded(name: string, encode: SerializerOptions['encode'], value: unknown): unknown {
  try {
    return encode(value);
  } catch (cause) {
    throw new EncodeError(`serializer "${name}" cannot write this: ${String(cause)}`, { cause });
  }
}

function checked(name: string, contentEncoding: string, encoded: unknown): string | Buffer {
  if (typeof encoded === 'string' && contentEncoding === 'utf-8' && encoded.isWellFormed()) return encoded;
  if (types.isUint8Array(encoded)) return toBuffer(encoded);
  const wanted = contentEncoding === 'utf-8' ? 'text that UTF-8 can hold' : 'bytes';
  throw new EncodeError(`serializer "${name}" must give ${wanted}, not ${describe(encoded)}`);
}

const asText = (data: string | Buffer): string => (typeof data === 'string' ? data : decodeUtf8(data));
const asBytes = (data: string | Buffer): Buffer => (typeof data === 'string' ? Buffer.from(data) : data);
