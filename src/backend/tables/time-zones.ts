/**
 * Converts between instants and the values of time columns. Only Django's columns on PostgreSQL have a time zone. The
 * others hold a wall-clock time, in a zone that depends on the settings of the Python program.
 */
import { zoneOffsetMinutes } from '../../protocol/values/iso8601.ts';
import { HOUR, instantOf, MINUTE, wallTimeAt } from '../../protocol/values/wall-clock.ts';
import type { Time } from '../sql/driver.ts';

export interface ColumnZones {
  /** The zone in which Python writes the column on MySQL and SQLite. PostgreSQL uses the zone of the session. */
  readonly written: string;
  /** Other zones that stored times may be in. UTC always counts, because rows of earlier formats are in it. */
  readonly others: readonly string[];
}

/** No zone sets its clocks back by more than this. */
const MAX_CLOCK_CHANGE = 3 * HOUR;

const STORED_TIME = /^(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)(\.\d+)?([+-]\d\d:\d\d)?$/u;

export function timeToStore(instant: number, { written }: ColumnZones): Time {
  return timeOf(instant, written === 'UTC' ? instant : wallTimeAt(instant, written));
}

/** Returns a bound such that any smaller stored time is before `instant`, whichever of the zones it was written in. */
export function boundInEveryZone(instant: number, { written, others }: ColumnZones): Time {
  // When clocks are set back, later rows get smaller wall-clock times. So also use the offset after such a change.
  const offsets = [written, ...others].flatMap((zone) =>
    [instant, instant + MAX_CLOCK_CHANGE].map((at) => zoneOffsetMinutes(zone, at)),
  );
  return timeOf(instant, instant + Math.min(0, ...offsets) * MINUTE);
}

/** Returns a stored time in ISO 8601 with an offset, or null if it is not a time, such as MySQL's zero date. */
export function readStoredTime(stored: unknown, { written }: ColumnZones): string | null {
  const [, date, clock, fraction = '', offset] = (typeof stored === 'string' && STORED_TIME.exec(stored)) || [];
  const wallTime = Date.parse(`${date}T${clock}Z`);
  if (Number.isNaN(wallTime)) return null;
  return `${date}T${clock}${fraction}${offset ?? offsetOf(wallTime, written)}`;
}

function offsetOf(wallTime: number, zone: string): string {
  const offset = zone === 'UTC' ? 0 : wallTime - instantOf(wallTime, zone);
  return (offset < 0 ? '-' : '+') + new Date(Math.abs(offset)).toISOString().slice(11, 16);
}

function timeOf(instant: number, wallTime: number): Time {
  // Django and SQLAlchemy write `2026-01-31 12:00:00.123000`, and SQLite compares these as text.
  const wallClock = `${new Date(wallTime).toISOString().slice(0, -1).replace('T', ' ')}000`;
  return { instant: new Date(instant).toISOString(), wallClock };
}
