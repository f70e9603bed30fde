/**
 * Encodes and decodes kombu's typed JSON objects, `{"__type__": T, "__value__": V}`. Counterpart: register_type in
 * kombu/utils/json.py, 5.6.2.
 *
 * Each decoder is as lenient as the Python constructor that kombu calls for that type, and no more.
 */
import { isUtf8 } from 'node:buffer';
import { types } from 'node:util';
import { ConfigError, DecodeError, EncodeError } from '../../errors.ts';
import { UnsupportedValueError } from '../values/unsupported-value.ts';
import { globalSingleton } from '../../util/values/global-singleton.ts';
import { decodeBase64, toBuffer } from '../values/bytes.ts';
import { dateIsoformat, DateTime, Decimal, PlainDate, PlainTime, Uuid } from '../values/typed-values.ts';
import { refusePromise } from '../../util/async/refuse-promise.ts';
import { asText } from '../values/as-text.ts';

interface CustomType {
  readonly type: abstract new (...given: never[]) => unknown;
  readonly encode: (value: never) => unknown;
  readonly decode: (value: never) => unknown;
}

/** The custom types registered with `registerType`, keyed by marker. */
const customTypes = globalSingleton('types', () => new Map<string, CustomType>());

const BUILT_IN = ['datetime', 'date', 'time', 'decimal', 'uuid', 'bytes', 'base64'];

/**
 * Registers a class so that its instances can be sent and received in JSON messages and results. This is compatible
 * with Python programs that call `kombu.utils.json.register_type` with the same marker.
 *
 * @param marker - the type name that is stored in the `__type__` field
 * @param encode - converts an instance to any serializable value
 * @param decode - creates an instance from the value that `encode` returned
 * @throws ConfigError if the marker belongs to a built-in type, such as `datetime`
 */
export function registerType<Type, Encoded>(
  type: abstract new (...given: never[]) => Type,
  marker: string,
  encode: (value: Type) => Encoded,
  decode: (value: Encoded) => Type,
): void {
  if (BUILT_IN.includes(marker))
    throw new ConfigError(`the marker "${marker}" is reserved for a type built into celeriac`);
  customTypes.set(marker, { type, encode, decode });
}

/**
 * Returns true if the value has a built-in typed encoding that every receiver understands, such as a Date, a Decimal or
 * bytes.
 */
export function isBuiltInType(value: object): boolean {
  const typed = encodeTyped(value);
  return typed !== null && BUILT_IN.includes(typed.type);
}

export function kindOfMarker(marker: unknown): 'built-in' | 'registered' | 'unknown' {
  if (BUILT_IN.includes(marker as string)) return 'built-in';
  return customTypes.has(marker as string) ? 'registered' : 'unknown';
}

/** Returns the `__type__` and `__value__` for a value with a typed JSON encoding, or null for any other object. */
export function encodeTyped(value: object): { type: string; value: unknown } | null {
  for (const [marker, { type, encode }] of customTypes) {
    if (value instanceof type) return { type: marker, value: encode(value as never) };
  }
  if (types.isDate(value)) {
    const text = dateIsoformat(value);
    if (text === null) throw new EncodeError('cannot encode a Date that is invalid or outside the years 1 to 9999');
    return { type: 'datetime', value: text };
  }
  if (types.isUint8Array(value)) {
    const bytes = toBuffer(value);
    return isUtf8(bytes)
      ? { type: 'bytes', value: bytes.toString('utf8') }
      : { type: 'base64', value: bytes.toString('base64') };
  }
  if (value instanceof Uuid) return { type: 'uuid', value: { hex: value.hex } };
  if (value instanceof Decimal) return { type: 'decimal', value: value.toString() };
  if (value instanceof PlainDate) return { type: 'date', value: value.toString() };
  if (value instanceof PlainTime) return { type: 'time', value: value.toString() };
  return null;
}

function text(type: string, value: unknown): string {
  if (typeof value !== 'string') throw new DecodeError(`__value__ of type ${type} must be a string`);
  return value;
}

function decodeUuid(value: unknown): Uuid {
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : [];
  const [name, content] = (entries.length === 1 ? entries[0] : undefined) ?? [];
  if (name === 'hex' && typeof content === 'string') return new Uuid(content);
  if (name === 'int' && (typeof content === 'number' || typeof content === 'bigint')) return Uuid.fromInt(content);
  throw new DecodeError('__value__ of type uuid must be an object with one key, "hex" or "int"');
}

function decodeDecimal(value: unknown): Decimal {
  if (typeof value === 'boolean') return new Decimal(value ? '1' : '0'); // Python's Decimal(True) is 1
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint') return new Decimal(value);
  throw new DecodeError('__value__ of type decimal must be a string or a number');
}

/**
 * Decodes the `__type__` and `__value__` of a typed JSON object.
 *
 * @throws DecodeError if the type is unknown or the value is invalid for the type
 */
export function decodeTyped(type: unknown, value: unknown): unknown {
  switch (type) {
    case 'datetime':
      return new DateTime(text(type, value));
    case 'date':
      return PlainDate.from(text(type, value));
    case 'time':
      return new PlainTime(text(type, value));
    case 'decimal':
      return decodeDecimal(value);
    case 'uuid':
      return decodeUuid(value);
    case 'bytes': {
      const content = text(type, value);
      if (!content.isWellFormed()) throw new DecodeError('__value__ of type bytes holds a lone surrogate');
      return Buffer.from(content, 'utf8');
    }
    case 'base64':
      return decodeBase64(text(type, value));
    default: {
      const custom = typeof type === 'string' ? customTypes.get(type) : undefined;
      if (custom !== undefined) return decodeCustom(type as string, custom, value);
      const shown = typeof type === 'string' ? JSON.stringify(type.slice(0, 80)) : `a ${typeof type}`;
      const advice = `register it with registerType(YourClass, ${shown}, encode, decode), as the program that sent it did`;
      const known = [...BUILT_IN, ...customTypes.keys()].join(', ');
      throw new UnsupportedValueError(`unknown __type__ ${shown}: ${advice} (known: ${known})`);
    }
  }
}

function decodeCustom(marker: string, { decode }: CustomType, value: unknown): unknown {
  try {
    return refusePromise(decode(asText(value) as never), 'decode');
  } catch (cause) {
    throw new DecodeError(`__value__ of type ${marker} was rejected: ${String(cause)}`, { cause });
  }
}
