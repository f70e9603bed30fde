/**
 * Encodes and decodes datetimes in redbeat's JSON format, which differs from kombu's: it stores the local date and time
 * together with the time zone. Counterpart: RedBeatJSONEncoder and RedBeatJSONDecoder of redbeat/decoder.py, 2.4.2.
 */
import { DecodeError } from '../../errors.ts';
import { instantOf, wallTimeAt } from '../../protocol/values/wall-clock.ts';

export interface ZonedInstant {
  /** Unix time in milliseconds. The fractional part carries the microseconds. */
  readonly epochMs: number;
  /** IANA time zone name, or null if only a UTC offset was stored. */
  readonly zone: string | null;
}

export function writeDatetime(epochMs: number, zone: string): Readonly<Record<string, unknown>> {
  const instant = Math.floor(epochMs);
  const wallTime = wallTimeAt(instant, zone);
  const local = new Date(wallTime);
  // When daylight saving time ends, one local hour occurs twice, and a local time with a zone name is read back as the
  // first occurrence. For the second, store the UTC offset instead of the name. Otherwise a task's last run would be
  // read as an hour too early, and the task would be due again.
  const isFirst = instantOf(wallTime, zone) === instant;
  return {
    __type__: 'datetime',
    year: local.getUTCFullYear(),
    month: local.getUTCMonth() + 1,
    day: local.getUTCDate(),
    hour: local.getUTCHours(),
    minute: local.getUTCMinutes(),
    second: local.getUTCSeconds(),
    microsecond: local.getUTCMilliseconds() * 1000,
    timezone: isFirst ? zone : (wallTime - instant) / 1000,
  };
}

export function isDatetime(value: object): value is Readonly<Record<string, unknown>> {
  return '__type__' in value && value.__type__ === 'datetime' && 'year' in value;
}

/** Decodes a datetime in redbeat's JSON format. @throws DecodeError if a field or the time zone is invalid. */
export function readDatetime(value: Readonly<Record<string, unknown>>): ZonedInstant {
  const part = (name: string, fallback = 0): number => {
    const number = value[name] ?? fallback;
    if (typeof number !== 'number') throw new DecodeError(`a datetime's ${name} is ${JSON.stringify(number)}`);
    return number;
  };
  const { timezone = 'UTC' } = value;
  const day = new Date(0).setUTCFullYear(part('year', NaN), part('month', NaN) - 1, part('day', NaN));
  const wallTime = day + ((part('hour') * 60 + part('minute')) * 60 + part('second')) * 1000;
  const fraction = part('microsecond') / 1000;
  const offset = typeof timezone === 'number' ? timezone * 1000 : 0;
  if (Number.isNaN(new Date(wallTime - offset).getTime()))
    throw new DecodeError(`${JSON.stringify(value)} is not a valid date and time`);
  if (typeof timezone === 'number') return { epochMs: wallTime - offset + fraction, zone: null };
  try {
    // A stored time may have an abbreviation such as PST, which only Intl knows.
    const { timeZone } = new Intl.DateTimeFormat('en', { timeZone: String(timezone) }).resolvedOptions();
    return { epochMs: instantOf(wallTime, timeZone) + fraction, zone: String(timezone) };
  } catch (error) {
    throw new DecodeError(`the time zone ${JSON.stringify(timezone)} is not known`, { cause: error });
  }
}
