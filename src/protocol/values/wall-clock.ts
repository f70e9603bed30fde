/**
 * Converts between instants and wall-clock times in a time zone. A wall-clock time is represented as the milliseconds
 * that Date.UTC returns for its fields. If a daylight saving change skips or repeats a wall-clock time, `instantOf`
 * chooses the same instant as Python's datetime.
 */
import { zoneOffsetMinutes } from './iso8601.ts';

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
