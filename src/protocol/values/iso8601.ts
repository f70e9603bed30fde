/**
 * Parses and formats the ISO 8601 timestamps in Celery's `eta`, `expires` and `date_done` fields. Counterparts:
 * dateutil.parser.isoparse (maybe_iso8601 in celery/utils/time.py) and Python's datetime.isoformat.
 *
 * Instants are fractional milliseconds, which represent Python's microseconds exactly for the years 1830 to 2109.
 */
import { firstMondayOf, formatIsoDate, formatIsoTime, fromInstant, isRealDate, utcMidnight } from './python-iso.ts';

export interface IsoInstant {
  /**
   * Milliseconds since 1970, with microseconds as the fraction. A time without an offset is read as UTC, as message
   * protocol 2 requires.
   */
  epochMs: number;
  /**
   * False if the time has no UTC offset. In message protocol 1 with `utc: false`, such a time is in the worker's time
   * zone.
   */
  hasOffset: boolean;
  /** The UTC offset in the input, in minutes east of UTC. Null if the input has no offset. */
  offsetMinutes: number | null;
}

const DATE = /^(\d{4})(?:-(\d\d)-(\d\d)|(\d\d)(\d\d)|-W(\d\d)-(\d)|W(\d\d)(\d)|-(\d{3})|(\d{3}))/;
/** Matches truncated dates such as `2026`, `2026-01` and `2026-W01`, which cannot be followed by a time. */
const SHORT_DATE = /^(\d{4})(?:-(\d\d)|-?W(\d\d))?$/;
const TIME = /^(?:(\d\d)(?:(:?)(\d\d)(?:\2(\d\d)(?:[.,](\d+))?)?)?)?(?:([Zz])|([+-])(\d\d)(?::?(\d\d))?)?$/;

const DAY_MS = 86_400_000;
const MAX_YEAR = 9999;

/**
 * Parses an ISO 8601 timestamp. Accepts the basic and extended formats, week and ordinal dates, `Z` and numeric
 * offsets, and 24:00 as the next midnight. The fraction may follow `,` or `.`, and is truncated to six digits. Any
 * single character may separate the date and time.
 * @returns null if the string is empty or not a valid timestamp.
 */
export function parseIso8601(text: string): IsoInstant | null {
  const short = SHORT_DATE.exec(text);
  if (short !== null) {
    const [, year, month, week] = short;
    return naive(week === undefined ? calendarDay(year, month ?? '1', '1') : weekDay(year, week, '1'));
  }
  const date = DATE.exec(text);
  if (date === null) return null;
  const [matched, year, month, day, month2, day2, week, weekday, week2, weekday2, ordinal, ordinal2] = date;
  const dayMs =
    (month ?? month2) !== undefined
      ? calendarDay(year, month ?? month2, day ?? day2)
      : (week ?? week2) !== undefined
        ? weekDay(year, week ?? week2, weekday ?? weekday2)
        : ordinalDay(year, ordinal ?? ordinal2);
  if (dayMs === null || matched.length === text.length) return naive(dayMs);
  return withTime(dayMs, text.slice(matched.length + 1));
}

function withTime(dayMs: number, text: string): IsoInstant | null {
  const time = text.length < 2 ? null : TIME.exec(text);
  if (time === null) return null;
  const [, hourText, , minuteText, secondText, fraction, zulu, sign, offsetHourText, offsetMinuteText] = time;
  const hour = Number(hourText ?? 0);
  const minute = Number(minuteText ?? 0);
  const second = Number(secondText ?? 0);
  const micros = fraction === undefined ? 0 : Number(fraction.slice(0, 6).padEnd(6, '0'));
  const isNextMidnight = hour === 24 && minute === 0 && second === 0 && micros === 0;
  if ((hour > 23 && !isNextMidnight) || minute > 59 || second > 59) return null;

  const localMs = dayMs + hour * 3_600_000 + minute * 60_000 + second * 1000;
  // Add the microseconds last, after all whole milliseconds including the UTC offset. That addition is the only one
  // with a floating-point rounding error, so the result is as close as possible to the exact time.
  if (zulu !== undefined) return { epochMs: localMs + micros / 1000, hasOffset: true, offsetMinutes: 0 };
  if (sign === undefined) return naive(localMs + micros / 1000);
  const offsetHour = Number(offsetHourText);
  const offsetMinute = Number(offsetMinuteText ?? 0);
  if (offsetHour > 23 || offsetMinute > 59) return null;
  const offsetMinutes = (sign === '-' ? -1 : 1) * (offsetHour * 60 + offsetMinute);
  return { epochMs: localMs - offsetMinutes * 60_000 + micros / 1000, hasOffset: true, offsetMinutes };
}

function naive(epochMs: number | null): IsoInstant | null {
  return epochMs === null ? null : { epochMs, hasOffset: false, offsetMinutes: null };
}

function calendarDay(year: string | undefined, month: string | undefined, day: string | undefined): number | null {
  const [y, m, d] = [Number(year), Number(month), Number(day)];
  return isRealDate({ year: y, month: m, day: d }) ? utcMidnight(y, m, d) : null;
}

function weekDay(year: string | undefined, week: string | undefined, day: string | undefined): number | null {
  const [y, w, d] = [Number(year), Number(week), Number(day)];
  if (y < 1 || w < 1 || w > 53 || d < 1 || d > 7) return null;
  const dayMs = firstMondayOf(y) + ((w - 1) * 7 + (d - 1)) * DAY_MS;
  const resultYear = new Date(dayMs).getUTCFullYear();
  return resultYear < 1 || resultYear > MAX_YEAR ? null : dayMs;
}

function ordinalDay(year: string | undefined, ordinal: string | undefined): number | null {
  const [y, n] = [Number(year), Number(ordinal)];
  const dayMs = utcMidnight(y, 1, n);
  return y >= 1 && new Date(dayMs).getUTCFullYear() === y ? dayMs : null;
}

/**
 * Formats an instant like Python's `datetime.isoformat()`: six fractional digits unless all are zero, and the offset as
 * `+HH:MM`.
 * @param epochMs milliseconds since 1970, which may have a fraction
 * @param offsetMinutes the offset to format the time in, in minutes east of UTC. Null produces a UTC time without an
 * offset.
 * @throws RangeError if the instant is outside the years 1 to 9999
 */
export function isoformat(epochMs: number, offsetMinutes: number | null = 0): string {
  if (offsetMinutes === 0 && epochMs > 0 && epochMs < YEAR_10000_MS && Number.isInteger(epochMs)) {
    // Fast path for whole milliseconds in UTC: convert the output of `toISOString()`, such as 2026-01-02T03:04:05.678Z,
    // to Python's format. Reuse the previous result if the instant is the same.
    if (epochMs === latest.epochMs) return latest.text;
    const iso = new Date(epochMs).toISOString();
    const text = epochMs % 1000 === 0 ? `${iso.slice(0, 19)}+00:00` : `${iso.slice(0, 23)}000+00:00`;
    latest = { epochMs, text };
    return text;
  }
  const wholeMs = Math.floor(epochMs);
  const microseconds = Math.round((epochMs - wholeMs) * 1000);
  const offset = offsetMinutes === null ? null : offsetMinutes * 60_000_000;
  const fields = fromInstant(wholeMs, microseconds, offset);
  if (fields === null) throw new RangeError(`instant out of range: ${String(epochMs)}`);
  return `${formatIsoDate(fields)}T${formatIsoTime(fields)}`;
}

/**
 * Normalizes a message's ETA or expiry the way a Python worker formats it after parsing: always with an offset, which
 * defaults to UTC. A value that is not a valid timestamp is returned unchanged.
 */
export function toAwareIsoString<Time extends string | number | null>(time: Time): Time | string {
  // Fast path: a time that ends in `+00:00`, as it does from nearly all senders, already has an offset and is returned
  // without parsing.
  if (typeof time !== 'string' || time.endsWith('+00:00')) return time;
  const instant = parseIso8601(time);
  return instant === null ? time : isoformat(instant.epochMs, instant.offsetMinutes ?? 0);
}

const YEAR_10000_MS = Date.UTC(10000, 0);
/** Caches the last formatted timestamp, because a busy worker finishes about twenty tasks in the same millisecond. */
let latest = { epochMs: 0, text: '' };

/** Caches the last offset, because a worker with a `timezone` needs it for each result. */
let latestOffset = { timeZone: '', minute: NaN, offset: 0 };

/**
 * Returns the offset of an IANA time zone at an instant, in minutes east of UTC.
 * @throws RangeError if the runtime does not know the zone
 */
export function zoneOffsetMinutes(timeZone: string, epochMs: number): number {
  const minute = Math.floor(epochMs / 60_000);
  if (minute !== latestOffset.minute || timeZone !== latestOffset.timeZone) {
    const { offsetNanoseconds } = new Temporal.ZonedDateTime(BigInt(minute) * 60_000_000_000n, timeZone);
    latestOffset = { timeZone, minute, offset: Math.trunc(offsetNanoseconds / 60e9) };
  }
  return latestOffset.offset;
}
