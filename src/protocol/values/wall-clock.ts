/**
 * Converts between instants and wall-clock times in a time zone. A wall-clock time is represented as the milliseconds
 * that Date.UTC returns for its fields. If a daylight saving change skips or repeats a wall-clock time, `instantOf`
 * chooses the same instant as Python's datetime.
 */
import { zoneOffsetMinutes, zoneOffsetSeconds } from './iso8601.ts';

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const offset = (zone: string, instant: number): number => zoneOffsetMinutes(zone, instant) * MINUTE;

export function wallTimeAt(instant: number, zone: string): number {
  return instant + offset(zone, instant);
}

/**
 * Returns the instants at which the zone's clocks show the given time: normally one, or two if the clocks are set back.
 * A time that is skipped when the clocks go forward is interpreted with the offset before the change.
 */
export function instantsOf(wallTime: number, zone: string): readonly [first: number, second?: number] {
  const before = offset(zone, wallTime - DAY);
  const after = offset(zone, wallTime + DAY);
  const instant = wallTime - before;
  if (before === after) return [instant];
  const later = wallTime - after;
  if (offset(zone, later) !== after) return [instant];
  return offset(zone, instant) === before ? [instant, later] : [later];
}

export function instantOf(wallTime: number, zone: string): number {
  return instantsOf(wallTime, zone)[0];
}

/**
 * Returns the UTC offset of a wall-clock time, exactly as Python's `ZoneInfo.utcoffset` does.
 * @param fold - for a time that a change of the clocks repeats or skips, use the offset after that change
 */
export function offsetSecondsAt(wallTime: number, zone: string, fold: boolean): number {
  // Look up the offsets at whole days, so that nearby times share the cached results.
  const day = Math.floor(wallTime / DAY) * DAY;
  const before = zoneOffsetSeconds(zone, day - DAY);
  const after = zoneOffsetSeconds(zone, day + 2 * DAY);
  if (before === after) return before;
  const [preferred, other] = fold ? [after, before] : [before, after];
  const fits = (seconds: number): boolean => zoneOffsetSeconds(zone, wallTime - seconds * 1000) === seconds;
  return fits(preferred) || !fits(other) ? preferred : other;
}
