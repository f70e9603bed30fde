/**
 * Allowlist of the Python classes that a pickle may reference, each with a function that builds its JavaScript
 * equivalent. A class name is only used to look up an entry in this table. Counterpart: the `__reduce__` methods of
 * these classes in CPython 3.15, pytz, dateutil and Celery 5.7.
 */
import { DecodeError } from '../../errors.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { Duration, TimeZone } from '../values/durations-and-zones.ts';
import {
  combine,
  formatIsoDate,
  formatIsoTime,
  toInstant,
  type IsoDate,
  type IsoDateTime,
  type IsoTime,
} from '../values/python-iso.ts';
import { DateTime, Decimal, PlainDate, PlainTime, Uuid } from '../values/typed-values.ts';
import { offsetSecondsAt } from '../values/wall-clock.ts';

/**
 * Accessors for the parts of a pickled object: its constructor arguments, state, list items and dict entries. A part is
 * decoded only on access, so an unsupported class in an unused part causes no error. Access each part at most once:
 * it is converted in place.
 */
export interface Parts {
  /** Returns the constructor argument at `index`, or undefined if there is none. */
  arg(index: number): unknown;
  state(): unknown;
  items(): unknown[];
  dict(): unknown;
}

type Converter = (parts: Parts) => unknown;

const utc: Converter = () => new TimeZone(0);
const namedZone: Converter = (parts) => new TimeZone(text(parts.arg(0)));
const set: Converter = (parts) => new Set(list(parts.arg(0) ?? []));
const dict: Converter = (parts) => parts.dict();
const firstArgument: Converter = (parts) => parts.arg(0) ?? {};
const byteString: Converter = (parts) => bytes(parts.arg(0) ?? Buffer.alloc(0));

export const CLASSES: ReadonlyMap<string, Converter> = new Map<string, Converter>([
  ['builtins.frozendict', (parts) => mapping(parts.arg(0))],
  // A subclass can pickle itself as its base, as the `data` of Django REST framework's serializers does.
  ['builtins.dict', (parts) => mapping(parts.arg(0))],
  ['builtins.list', (parts) => list(parts.arg(0))],
  ['builtins.set', set],
  ['builtins.frozenset', set],
  ['builtins.bytes', byteString],
  ['builtins.bytearray', byteString],
  // Pickle protocol 2 has no opcode for bytes, so Python writes them as the call `_codecs.encode(text, 'latin1')`.
  [
    '_codecs.encode',
    (parts) => (parts.arg(1) === 'latin1' ? Buffer.from(text(parts.arg(0)), 'latin1') : invalidArguments()),
  ],
  ['collections.OrderedDict', dict],
  ['collections.defaultdict', dict],
  ['collections.Counter', firstArgument],
  ['collections.deque', (parts) => parts.items()],
  ['decimal.Decimal', (parts) => new Decimal(text(parts.arg(0)))],
  ['uuid.UUID', readUuid],

  ['datetime.date', (parts) => PlainDate.from(formatIsoDate(readDate(bytes(parts.arg(0), 4))))],
  ['datetime.time', readTime],
  ['datetime.datetime', readDateTime],
  ['datetime.timedelta', (parts) => new Duration(integer(parts.arg(0)), integer(parts.arg(1)), integer(parts.arg(2)))],
  ['datetime.timezone', (parts) => fixedZone(parts.arg(0))],
  ['zoneinfo.ZoneInfo', namedZone],
  ['zoneinfo.ZoneInfo._unpickle', namedZone],
  ['pytz._UTC', utc],
  ['pytz.FixedOffset', (parts) => new TimeZone(integer(parts.arg(0)) * 60)],
  ['pytz._p', readPytzZone],
  ['dateutil.tz.tz.tzutc', utc],
  // dateutil 2 pickles the attributes, and dateutil 4 the arguments `(name, offset)`.
  ['dateutil.tz.tz.tzoffset', (parts) => fixedZone(parts.arg(1) ?? field(parts.state(), '_offset'))],

  // Celery signatures and results are converted to the same structures that they have in JSON.
  ['celery.canvas.signature', firstArgument],
  ['celery.result.result_from_tuple', (parts) => list(parts.arg(0))],
  ['celery.result.AsyncResult', (parts) => [[text(parts.arg(0)), parts.arg(4) ?? null], null]],
  ['celery.result.GroupResult', (parts) => [[text(parts.arg(0)), null], list(parts.arg(1))]],
]);

/**
 * Python pickles a UUID as an integer in the object's state, while write.ts passes the hex string as a constructor
 * argument.
 */
function readUuid(parts: Parts): Uuid {
  const given = parts.arg(0);
  return given === undefined ? Uuid.fromInt(wideInteger(field(parts.state(), 'int'))) : new Uuid(text(given));
}

/**
 * pytz pickles a zone as `_p(name)`. If the zone belongs to a datetime, the second argument is that datetime's UTC offset
 * in seconds, and is used as a fixed offset.
 */
function readPytzZone(parts: Parts): unknown {
  const offset = parts.arg(1);
  return offset === undefined ? namedZone(parts) : new TimeZone(integer(offset));
}

function readTime(parts: Parts): PlainTime {
  const packed = bytes(parts.arg(0), 6);
  // As in Python, a time in a named zone has no UTC offset, because the offset depends on the date.
  const seconds = zoneOf(parts)?.offsetSeconds ?? null;
  const offsetMicroseconds = seconds === null ? null : Math.round(seconds * 1e6);
  return new PlainTime(formatIsoTime(readClock(packed, 0, offsetMicroseconds)));
}

function readDateTime(parts: Parts): DateTime {
  const packed = bytes(parts.arg(0), 10);
  const date = readDate(packed);
  const zone = zoneOf(parts);
  const fold = packed.readUInt8(2) >= 0x80;
  const offset = zone === null ? null : offsetAt(combine(date, readClock(packed, 4, null)), zone, fold);
  return new DateTime(`${formatIsoDate(date)}T${formatIsoTime(readClock(packed, 4, offset))}`);
}

/**
 * Returns the UTC offset, in microseconds, of a local time in the given zone.
 * @param fold - Python's flag for the second occurrence of a local time that repeats when the clocks are set back.
 */
function offsetAt(naive: IsoDateTime, zone: TimeZone, fold: boolean): number {
  if (zone.name === null) return Math.round((zone.offsetSeconds ?? 0) * 1e6);
  return offsetSecondsAt(toInstant(naive).epochMs, zone.name, fold) * 1e6;
}

// In Python's packed format, the high bit of the month byte (datetime) or hour byte (time) holds the `fold` flag, which
// marks a local time that repeats when the clocks go back. `readDate` and `readClock` mask it out with 0x7f.
function readDate(packed: Buffer): IsoDate {
  return { year: packed.readUInt16BE(0), month: packed.readUInt8(2) & 0x7f, day: packed.readUInt8(3) };
}

function readClock(packed: Buffer, start: number, offsetMicroseconds: number | null): IsoTime {
  const microsecond = packed.readUIntBE(start + 3, 3);
  if (microsecond > 999_999) invalidArguments();
  const hour = packed.readUInt8(start) & 0x7f;
  return {
    hour,
    minute: packed.readUInt8(start + 1),
    second: packed.readUInt8(start + 2),
    microsecond,
    offsetMicroseconds,
  };
}

function zoneOf(parts: Parts): TimeZone | null {
  const zone = parts.arg(1) ?? null;
  return zone === null || zone instanceof TimeZone ? zone : invalidArguments();
}

const fixedZone = (offset: unknown): TimeZone =>
  offset instanceof Duration ? new TimeZone(offset.totalSeconds) : invalidArguments();
const text = (value: unknown): string => (typeof value === 'string' ? value : invalidArguments());
const list = (value: unknown): unknown[] => (Array.isArray(value) ? (value as unknown[]) : invalidArguments());
const mapping = (value: unknown): unknown =>
  isPlainObject(value) || value instanceof Map ? value : invalidArguments();
const integer = (value: unknown): number => (Number.isSafeInteger(value) ? (value as number) : invalidArguments());
const wideInteger = (value: unknown): number | bigint => (typeof value === 'bigint' ? value : integer(value));
const field = (state: unknown, name: string): unknown => (isPlainObject(state) ? state[name] : invalidArguments());

function bytes(value: unknown, size?: number): Buffer {
  return Buffer.isBuffer(value) && (size === undefined || value.length === size) ? value : invalidArguments();
}

function invalidArguments(): never {
  throw new DecodeError('invalid pickle: an object has other arguments than Python gives it');
}
