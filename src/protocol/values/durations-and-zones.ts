/**
 * Equivalents of Python's timedelta and tzinfo. Only pickle preserves these types; other serializers write the result
 * of `toJSON()`.
 */
import { DecodeError } from '../../errors.ts';
import { zoneOffsetMinutes } from './iso8601.ts';
import { shareType } from '../../util/values/share-type.ts';
import { tryOr } from '../../util/values/try-or.ts';

const SECONDS_PER_DAY = 86_400;
const MAX_DAYS = 999_999_999;

/** The equivalent of Python's `timedelta`. As in Python, only `days` can be negative. */
export class Duration {
  /** Whole days. Together with `seconds` and `microseconds`, they make up the duration. */
  readonly days: number;
  /** The seconds component, from 0 to 86,399. */
  readonly seconds: number;
  /** The microseconds component, from 0 to 999,999. */
  readonly microseconds: number;

  /**
   * Accepts and normalizes the same arguments as Python's `timedelta(days, seconds, microseconds)`.
   *
   * @throws DecodeError if the duration exceeds 999,999,999 days
   */
  constructor(days = 0, seconds = 0, microseconds = 0) {
    const allSeconds = (days % 1) * SECONDS_PER_DAY + seconds;
    const allMicroseconds = Math.round((allSeconds % 1) * 1e6 + microseconds);
    const wholeSeconds = Math.trunc(allSeconds) + Math.floor(allMicroseconds / 1e6);
    this.days = Math.trunc(days) + Math.floor(wholeSeconds / SECONDS_PER_DAY) + 0;
    this.seconds = modulo(wholeSeconds, SECONDS_PER_DAY);
    this.microseconds = modulo(allMicroseconds, 1e6);
    if (!(Math.abs(this.days) <= MAX_DAYS)) throw new DecodeError(`a duration has at most ${MAX_DAYS} days`);
  }

  /** The whole duration in seconds, like Python's `total_seconds()`. */
  get totalSeconds(): number {
    return this.days * SECONDS_PER_DAY + this.seconds + this.microseconds / 1e6;
  }

  /** Returns `totalSeconds`, for `JSON.stringify`. */
  toJSON(): number {
    return this.totalSeconds;
  }
}

/** A time zone: either a named zone (Python's `ZoneInfo`) or a fixed UTC offset (Python's `timezone`). */
export class TimeZone {
  /** The IANA zone name, such as `Europe/Berlin`, or null for a fixed offset. */
  readonly name: string | null;
  /** The offset in seconds ahead of UTC, or null for a named zone. */
  readonly offsetSeconds: number | null;

  /** @throws DecodeError if the name is unknown, or the offset is a day or more */
  constructor(nameOrOffsetSeconds: string | number) {
    const given = nameOrOffsetSeconds;
    if (typeof given === 'string' ? !isZoneName(given) : !(Math.abs(given) < SECONDS_PER_DAY)) {
      throw new DecodeError(`${JSON.stringify(String(given).slice(0, 80))} is not a time zone`);
    }
    this.name = typeof given === 'string' ? given : null;
    this.offsetSeconds = typeof given === 'number' ? given : null;
  }

  /** Returns the zone's name, or its offset in seconds, for `JSON.stringify`. */
  toJSON(): string | number | null {
    return this.name ?? this.offsetSeconds;
  }
}

const modulo = (value: number, divisor: number): number => ((value % divisor) + divisor) % divisor;

export function isZoneName(name: string): boolean {
  return tryOr(() => zoneOffsetMinutes(name, 0), null) !== null;
}

for (const [name, type] of Object.entries({ Duration, TimeZone })) shareType(type, name);
