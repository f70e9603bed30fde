/**
 * Formats values like Python's `repr()`, for logs, events and error messages. The length is not limited; saferepr.ts
 * has the truncating variant.
 *
 * Counterpart: repr() in CPython 3.11, for the values that kombu's JSON can carry. python-number.ts defines how numbers
 * are mapped.
 */
import { types } from 'node:util';
import { Duration, TimeZone } from './durations-and-zones.ts';
import { identifyError, isErrorLike } from './error-identity.ts';
import { floatRepr, WholeFloat } from './python-number.ts';
import { DateTime, Decimal, PlainDate, PlainTime, Uuid } from './typed-values.ts';
import { fromInstant, parseIsoDateTime, type IsoTime } from './python-iso.ts';
import { jsonOf, ownData } from '../../util/values/http-request.ts';
import { tryOr } from '../../util/values/try-or.ts';

/** Marks a list to be formatted as a Python tuple. In JSON it is serialized as an ordinary array. */
export class Tuple {
  readonly items: readonly unknown[];

  constructor(items: readonly unknown[]) {
    this.items = items;
  }

  toJSON(): readonly unknown[] {
    return this.items;
  }
}

/**
 * The key of an optional method that returns the value to show in an object's repr. Objects define it if their Python
 * repr differs from their JSON form, for example by containing tuples.
 */
export const PYTHON_VIEW: unique symbol = Symbol.for('celeriac.pythonView');

/**
 * Values nested deeper than this are printed as `...`, which keeps the output readable and prevents stack overflows.
 */
const MAX_DEPTH = 64;

/**
 * Returns Python's repr of a value. Never throws. An object without a Python equivalent is printed as
 * `<ClassName object>`.
 */
export function pyRepr(value: unknown): string {
  return repr(value, []);
}

/** Formats `Name(arg, arg)`, which is how Python prints an exception and how Celery shows it in events. */
export function callRepr(name: string, args: readonly unknown[]): string {
  return `${name}(${args.map((arg) => pyRepr(arg)).join(', ')})`;
}

/** Formats a number, boolean or null as both `repr()` and `str()` do in Python. Returns null for any other value. */
export function scalarRepr(value: unknown): string | null {
  switch (typeof value) {
    case 'number':
      if (Number.isSafeInteger(value) && !Object.is(value, -0)) return String(value);
      if (Number.isNaN(value)) return 'nan';
      return Number.isFinite(value) ? floatRepr(value) : value > 0 ? 'inf' : '-inf';
    case 'bigint':
      return String(value);
    case 'boolean':
      return value ? 'True' : 'False';
    case 'undefined':
      return 'None';
    default:
      if (WholeFloat.is(value)) return floatRepr(value.value);
      return value === null ? 'None' : null;
  }
}

/**
 * Returns the repr of a non-container object, such as a date, decimal, error, function or instance of an unknown class.
 */
export function opaqueRepr(value: unknown): string {
  if (typeof value === 'function') return `<function ${value.name || '<lambda>'}>`;
  if (typeof value === 'symbol') return `<${value.toString()}>`;
  if (typeof value !== 'object' || value === null) return String(value);
  // A getter of the value may throw.
  return tryOr(() => objectRepr(value), '<unrepresentable object>');
}

/**
 * Returns the value to format in place of an object. For objects such as signatures and URLs, this is the result of
 * `toJSON()`. Errors, dates, tuples, typed Python values and task results are returned unchanged.
 */
export function wireView(value: object): unknown {
  try {
    if (isDict(value) && !('toJSON' in value)) return value;
    // The `toJSON()` of an error lists its properties, which in axios' errors include the request's headers.
    if (isResult(value) || Error.isError(value) || value instanceof Error) return value;
    if (PYTHON_VIEW in value) return (value as { [PYTHON_VIEW](): unknown })[PYTHON_VIEW]();
  } catch {
    return UNREPRESENTABLE; // a Proxy can throw on any property access
  }
  if (Array.isArray(value) || types.isDate(value) || value instanceof Tuple || isPythonType(value)) return value;
  try {
    if ('toJSON' in value && typeof value.toJSON === 'function') return jsonOf(value);
  } catch {
    // If `toJSON()` throws, format the object itself.
  }
  return value;
}

/**
 * Placeholder for an object that throws when it is inspected. It is printed by its class name, as
 * `<unrepresentable object>`.
 */
const UNREPRESENTABLE: object = new (class unrepresentable {
  readonly why = 'it throws at every question';
})();

/**
 * The shape of an AsyncResult or GroupResult (results/result-base.ts). This layer cannot import those classes, so it
 * detects them structurally.
 */
interface ResultLike {
  readonly id: string;
  readonly results?: readonly ResultLike[];
}

export function isResult(value: object): value is ResultLike {
  return 'asTuple' in value && 'id' in value && typeof value.id === 'string';
}

/** Counterpart: `__repr__` of AsyncResult and GroupResult in celery/result.py. */
function resultRepr({ id, results }: ResultLike): string {
  return results === undefined
    ? `<AsyncResult: ${id}>`
    : `<GroupResult: ${id} [${results.map((each) => each.id).join(', ')}]>`;
}

function isPythonType(value: object): boolean {
  return (
    types.isUint8Array(value) ||
    value instanceof WholeFloat ||
    value instanceof PlainDate ||
    value instanceof PlainTime ||
    value instanceof Decimal ||
    value instanceof Uuid ||
    value instanceof Duration ||
    value instanceof TimeZone
  );
}

/** Returns true for a plain object or a Map, which are both printed as a dict. */
export function isDict(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || types.isMap(value);
}

/** Returns the entries of a Map or plain object in order. Object properties that are undefined are skipped. */
export function dictEntries(value: object): [unknown, unknown][] {
  return types.isMap(value) ? [...value] : Object.entries(ownData(value)).filter(([, item]) => item !== undefined);
}

function repr(value: unknown, ancestors: object[]): string {
  if (typeof value === 'string') return stringRepr(value);
  const scalar = scalarRepr(value);
  if (scalar !== null) return scalar;
  if (typeof value !== 'object' || value === null) return opaqueRepr(value);
  if (types.isUint8Array(value)) return bytesRepr(value);
  const view = wireView(value);
  if (view !== value) return ancestors.length >= MAX_DEPTH ? '...' : replacedRepr(value, view, ancestors);

  const isTuple = value instanceof Tuple;
  const isList = Array.isArray(value);
  if (!isTuple && !isList && !types.isSet(value) && !isDict(value)) return opaqueRepr(value);
  const [open, close] = isTuple ? ['(', ')'] : isList ? ['[', ']'] : ['{', '}'];
  if (ancestors.length >= MAX_DEPTH || ancestors.includes(value)) return `${open}...${close}`;
  ancestors.push(value);
  const text = isTuple
    ? tupleRepr(value.items, ancestors)
    : isList
      ? `[${listItems(value, ancestors)}]`
      : types.isSet(value)
        ? value.size === 0
          ? 'set()'
          : `{${listItems([...value], ancestors)}}`
        : dictRepr(value, ancestors);
  ancestors.pop();
  return text;
}

/**
 * Formats the `toJSON()` result of an object. The object counts toward the depth limit, so that a `toJSON()` that keeps
 * returning new objects cannot recurse forever.
 */
function replacedRepr(value: object, view: unknown, ancestors: object[]): string {
  ancestors.push(value);
  const text = repr(view, ancestors);
  ancestors.pop();
  return text;
}

function listItems(items: readonly unknown[], ancestors: object[]): string {
  return Array.from(items, (item) => repr(item, ancestors)).join(', ');
}

function tupleRepr(items: readonly unknown[], ancestors: object[]): string {
  return `(${listItems(items, ancestors)}${items.length === 1 ? ',' : ''})`;
}

function dictRepr(value: object, ancestors: object[]): string {
  // A getter of the value may throw.
  const entries = tryOr(() => dictEntries(value), null);
  if (entries === null) return '<unrepresentable object>';
  return `{${entries.map(([key, item]) => `${repr(key, ancestors)}: ${repr(item, ancestors)}`).join(', ')}}`;
}

const SHORT_ESCAPES = new Map([
  ['\t', '\\t'],
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\\', '\\\\'],
]);

/** Matches strings that need no escape sequences, the common case: printable ASCII without backslashes. */
const PLAIN = /^[ -[\]-~]*$/;
/** Matches backslashes, and the characters that Python's `str.isprintable()` rejects. */
const ESCAPED = /[\\\p{C}\p{Z}]/gu;

function stringRepr(text: string): string {
  const quote = text.includes("'") && !text.includes('"') ? '"' : "'";
  const escaped = PLAIN.test(text) ? text : text.replace(ESCAPED, escapedCharacter);
  return quote + (quote === "'" ? escaped.replaceAll("'", "\\'") : escaped) + quote;
}

function escapedCharacter(character: string): string {
  if (character === ' ') return ' ';
  const short = SHORT_ESCAPES.get(character);
  if (short !== undefined) return short;
  const code = character.codePointAt(0) ?? 0;
  if (code <= 0xff) return `\\x${hex(code, 2)}`;
  return code <= 0xffff ? `\\u${hex(code, 4)}` : `\\U${hex(code, 8)}`;
}

function bytesRepr(bytes: Uint8Array): string {
  let text = '';
  let hasApostrophe = false;
  let hasQuote = false;
  for (const byte of bytes) {
    hasApostrophe ||= byte === 0x27;
    hasQuote ||= byte === 0x22;
    const character = String.fromCharCode(byte);
    text += SHORT_ESCAPES.get(character) ?? (byte >= 0x20 && byte < 0x7f ? character : `\\x${hex(byte, 2)}`);
  }
  return hasApostrophe && !hasQuote ? `b"${text}"` : `b'${text.replaceAll("'", "\\'")}'`;
}

function hex(code: number, width: number): string {
  return code.toString(16).padStart(width, '0');
}

function objectRepr(value: object): string {
  if (types.isDate(value)) return datetimeRepr(value);
  if (value instanceof PlainDate) return `datetime.date(${value.year}, ${value.month}, ${value.day})`;
  if (value instanceof PlainTime) return `datetime.time(${[...clockFields(value, 2), ...zoneField(value)].join(', ')})`;
  if (value instanceof Decimal) return `Decimal('${value.toString()}')`;
  if (value instanceof Uuid) return `UUID('${value.toString()}')`;
  if (value instanceof Duration) return durationRepr(value);
  if (value instanceof TimeZone) return zoneRepr(value);
  if (types.isBoxedPrimitive(value)) return pyRepr(value.valueOf());
  if (isErrorLike(value)) {
    const { excType, excArgs } = identifyError(value);
    return callRepr(excType.slice(excType.lastIndexOf('.') + 1), excArgs);
  }
  if (isResult(value)) return resultRepr(value);
  const ctor: unknown = value.constructor;
  return `<${typeof ctor === 'function' && ctor.name !== '' ? ctor.name : 'unknown'} object>`;
}

function datetimeRepr(date: Date): string {
  const iso = date instanceof DateTime ? date.isoformat() : null;
  // A DateTime (a Date that keeps Python's UTC offset and microseconds) exposes those only through `isoformat()`, so
  // parse that string to get them. A plain Date is shown in UTC.
  const fields = iso === null ? fromInstant(date.getTime(), 0, 0) : parseIsoDateTime(iso);
  if (fields === null) return '<invalid Date>';
  const clock = clockFields(fields, 2);
  return `datetime.datetime(${[fields.year, fields.month, fields.day, ...clock, ...zoneField(fields)].join(', ')})`;
}

/** Returns hour, minute, second and microsecond without trailing zeros, keeping at least `minFields` values. */
function clockFields(time: IsoTime, minFields: number): number[] {
  const fields = [time.hour, time.minute, time.second, time.microsecond];
  while (fields.length > minFields && fields.at(-1) === 0) fields.pop();
  return fields;
}

function zoneField({ offsetMicroseconds }: IsoTime): string[] {
  return offsetMicroseconds === null ? [] : [`tzinfo=${zoneRepr(new TimeZone(offsetMicroseconds / 1e6))}`];
}

function zoneRepr({ name, offsetSeconds }: TimeZone): string {
  if (name !== null) return `zoneinfo.ZoneInfo(key=${stringRepr(name)})`;
  if (offsetSeconds === null || offsetSeconds === 0) return 'datetime.timezone.utc';
  return `datetime.timezone(${durationRepr(new Duration(0, offsetSeconds))})`;
}

function durationRepr({ days, seconds, microseconds }: Duration): string {
  const parts = Object.entries({ days, seconds, microseconds }).filter(([, amount]) => amount !== 0);
  return `datetime.timedelta(${parts.map(([name, amount]) => `${name}=${amount}`).join(', ') || '0'})`;
}
