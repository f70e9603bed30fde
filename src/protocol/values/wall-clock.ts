/**
 * Converts between instants and wall-clock times in a time zone. A wall-clock time is represented as the milliseconds
 * that Date.UTC returns for its fields. If a daylight saving change skips or repeats a wall-clock time, `instantOf`
 * chooses the same instant as Python's datetime.
 */
import { zoneOffsetMinutes } from './iso8601.ts';

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

export function wallTimeAt(instant: number, zone: string): number {
  return instant + zoneOffsetMinutes(zone, instant) * MINUTE;
}

/**
 * Returns the instants at which the zone's clocks show the given time: normally one, or two if the clocks are set back.
 * A time that is skipped when the clocks go forward is interpreted with the offset before the change.
 */
export function instantsOf(wallTime: number, zone: string): readonly [first: number, second?: number] {
  const [first, last] = [instantOf(wallTime, zone), instantOf(wallTime, zone, 'later')];
  return first === last ? [first] : [first, last];
}

export function instantOf(
  wallTime: number,
  zone: string,
  disambiguation: 'compatible' | 'earlier' | 'later' = 'compatible',
): number {
  const whole = Math.floor(wallTime);
  const time = new Temporal.ZonedDateTime(BigInt(whole) * 1_000_000n, '+00:00').toPlainDateTime();
  return time.toZonedDateTime(zone, { disambiguation }).epochMilliseconds + (wallTime - whole);
}

/**
 * Returns the UTC offset of a wall-clock time, exactly as Python's `ZoneInfo.utcoffset` does.
 * @param fold - for a time that a change of the clocks repeats or skips, use the offset after that change
 */
export function offsetSecondsAt(wallTime: number, zone: string, fold: boolean): number {
  const first = instantOf(wallTime, zone);
  const other = fold ? instantOf(wallTime, zone, 'later') : first;
  // For a skipped time, the offset after the change gives the earlier instant.
  return Math.round((wallTime - (fold && other === first ? instantOf(wallTime, zone, 'earlier') : other)) / 1000);
}
