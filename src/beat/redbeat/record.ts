/**
 * Serializes a redbeat entry to the two JSON fields of its Redis hash, `definition` and `meta`, byte for byte as Python
 * writes them. Counterpart: RedBeatSchedulerEntry.save and load_definition, redbeat/decoder.py, 2.4.2.
 */
import { types } from 'node:util';
import { ConfigError, DecodeError } from '../../errors.ts';
import { dumps, EncodedJson, loads } from '../../protocol/serializers/json.ts';
import { floatRepr } from '../../protocol/values/python-number.ts';
import { fromWireOptions, toWireOptions } from '../../tasks/options/send-options.ts';
import { jsonOrNull } from '../../util/values/json-text.ts';
import type { EntryDefinition } from '../entry.ts';
import { hasLastDay } from '../schedules/crontab-fields.ts';
import { Crontab } from '../schedules/crontab.ts';
import { Interval } from '../schedules/interval.ts';
import { readSchedule } from '../schedules/read-schedule.ts';
import { readChange, type ScheduleChange } from '../schedule-change.ts';
import type { Due, Schedule, ScheduleContext } from '../schedules/schedule.ts';
import { isDatetime, readDatetime, writeDatetime } from './datetime.ts';
import type { EntryKind } from './keys.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';

/** The user-defined part of a redbeat entry. */
export interface RedBeatDefinition extends EntryDefinition {
  /** If false, the entry stays in Redis but its task is not sent. */
  readonly enabled: boolean;
}

export interface RedBeatRuns {
  /** Time of the last run in Unix milliseconds. Null if the entry has never run, which makes it due immediately. */
  readonly lastRunAt: number | null;
  /** Number of times that beat has sent the task. */
  readonly totalRunCount: number;
  /**
   * Time zone of the last run. A crontab without its own zone is evaluated in this one until the next run. If null, the
   * configured time zone is used.
   */
  readonly zone: string | null;
}

/** A periodic task that is stored in Redis, with its run statistics. */
export interface RedBeatEntry extends RedBeatDefinition, RedBeatRuns {}

/** How often a disabled entry is checked to see whether it has been enabled. Same as in redbeat. */
const DISABLED_RECHECK_SECONDS = 5;

/**
 * Serializes the `definition` field of an entry.
 *
 * @throws ConfigError if redbeat does not support the schedule type, or EncodeError if the arguments are not
 * JSON-serializable.
 */
export function writeDefinition({ name, task, args, kwargs, options, schedule, enabled }: RedBeatDefinition): string {
  return dumps({
    name,
    task,
    args: args.length === 0 ? null : replaceDates(args),
    kwargs: replaceDates(kwargs),
    options: replaceDates(toWireOptions(options)),
    schedule: writeSchedule(schedule, name),
    enabled,
  });
}

/** Parses the `definition` field of an entry. @throws DecodeError or ConfigError if it is invalid. */
export function readDefinition(text: string): RedBeatDefinition {
  const { name, task, args, kwargs, options, schedule, enabled } = objectOf(loads(text), 'the definition');
  if (typeof name !== 'string' || typeof task !== 'string') throw new DecodeError('it has no name or no task');
  const given = restoreDates(args ?? []);
  if (!Array.isArray(given)) throw new DecodeError('its args are not a list');
  return {
    name,
    task,
    args: given as unknown[],
    kwargs: objectOf(restoreDates(kwargs ?? {}), 'kwargs'),
    options: fromWireOptions(objectOf(restoreDates(options ?? {}), 'options')),
    schedule: readSchedule(schedule, name),
    enabled: enabled !== false,
  };
}

/** Serializes the `meta` field of an entry. @param zone - the time zone in which `last_run_at` is written. */
export function writeMeta(lastRunAt: number, totalRunCount: number | null, zone: string): string {
  return dumps({
    last_run_at: writeDatetime(lastRunAt, zone),
    ...(totalRunCount === null ? {} : { total_run_count: totalRunCount }),
  });
}

/** Parses the `meta` field of an entry. @throws DecodeError if it is invalid. */
export function readMeta(text: string | null): RedBeatRuns {
  const meta = text === null ? {} : objectOf(loads(text), 'its meta');
  const count = meta['total_run_count'];
  const totalRunCount = typeof count === 'number' ? count : 0;
  const lastRunAt = meta['last_run_at'] ?? null;
  if (lastRunAt === null) return { lastRunAt, totalRunCount, zone: null };
  const { epochMs, zone } = readDatetime(objectOf(lastRunAt, 'last_run_at'));
  return { lastRunAt: epochMs, totalRunCount, zone };
}

/** Serializes the change of an entry's crontab, together with the last run before it. */
export function writeChange(change: ScheduleChange, lastRunAt: number | null): string {
  return JSON.stringify({ ...change, lastRunAt });
}

/** Returns the stored change, unless it is invalid, or a beat that does not remove it has recorded a run since. */
export function currentChange(text: Buffer | null, lastRunAt: number | null): ScheduleChange | undefined {
  const stored = jsonOrNull(text?.toString()) as { lastRunAt: unknown } | null;
  return stored?.lastRunAt === lastRunAt ? readChange(stored) : undefined;
}

type TimedEntry = Omit<RedBeatEntry, 'schedule'> & { readonly schedule: Pick<Schedule, 'isDue'> };

/**
 * Returns whether an entry is due, and when to check it again. Counterpart: RedBeatSchedulerEntry.is_due.
 *
 * @param score - the entry's score in the schedule, in Unix milliseconds.
 */
export function isEntryDue(entry: TimedEntry, score: number, now: number, context: ScheduleContext): Due {
  const { enabled, schedule, lastRunAt } = entry;
  if (!enabled) return { isDue: false, nextSeconds: DISABLED_RECHECK_SECONDS };
  if (lastRunAt === null || lastRunAt <= now) return isScheduleDue(schedule, entry, now, context);
  // The last run is in the future: it was recorded by a clock that was ahead of ours. Counting from it would delay the
  // task until our clock catches up. Use the entry's score in redbeat's sorted set instead, which
  // `RedBeatStore.rescoreFutureRuns` has recalculated for our clock. Scores are rounded down to the second before the
  // due time, so add one second.
  const dueAt = score + 1000;
  return dueAt > now
    ? { isDue: false, nextSeconds: (dueAt - now) / 1000 }
    : { isDue: true, nextSeconds: schedule.isDue(now, now, context).nextSeconds };
}

export function isScheduleDue(
  schedule: Pick<Schedule, 'isDue'>,
  { lastRunAt, zone }: Omit<RedBeatRuns, 'totalRunCount'>,
  now: number,
  context: ScheduleContext,
): Due {
  if (lastRunAt === null) return { isDue: true, nextSeconds: schedule.isDue(now, now, context).nextSeconds };
  return schedule.isDue(lastRunAt, now, zone === null ? context : { ...context, zone });
}

/**
 * Returns an entry's score in the schedule's sorted set: the last whole second before it is due, or -1 if it is never
 * due.
 *
 * Right after a run, Python's redbeat calculates the same score. If the last run was long ago, Python's score is
 * earlier than this one, and would make every tick read the entry before it is due.
 */
export function scoreOf(
  schedule: Pick<Schedule, 'isDue'>,
  runs: Omit<RedBeatRuns, 'totalRunCount'>,
  now: number,
  context: ScheduleContext,
): number {
  const { isDue, nextSeconds } = isScheduleDue(schedule, runs, now, context);
  if (isDue) return Math.floor(now / 1000);
  return Number.isFinite(nextSeconds) ? Math.ceil(now / 1000 + nextSeconds) - 1 : -1;
}

export function kindOf({ schedule }: EntryDefinition): EntryKind {
  const { __type__: type, timezone, day_of_month: days } = schedule.toJSON();
  return type === 'crontab' && (typeof timezone === 'string' || hasLastDay(String(days))) ? 'extended' : 'standard';
}

/** The fields of a serialized crontab, in the order in which redbeat writes them. */
const CRONTAB_FIELDS = ['__type__', 'minute', 'hour', 'day_of_week', 'day_of_month', 'month_of_year'];

function writeSchedule(schedule: Schedule, name: string): Readonly<Record<string, unknown>> {
  const fields = schedule.toJSON();
  // Redis cannot store the code of a custom schedule. Python's redbeat cannot decode other types, such as solar. It may
  // take over from this beat, and would then crash every time it read the entry.
  if (!(schedule instanceof Crontab || schedule instanceof Interval)) {
    const given =
      fields['__type__'] === 'solar' ? schedule.toString() : 'a custom schedule, whose isDue() it cannot store';
    throw new ConfigError(
      `entry "${name}": redbeat supports only intervals and crontabs, not ${given}. Use crontab(), which accepts a timezone, or the default scheduler`,
    );
  }
  if (schedule instanceof Interval) return { ...fields, every: new EncodedJson(floatRepr(Number(fields['every']))) };
  const names = typeof fields['timezone'] === 'string' ? [...CRONTAB_FIELDS, 'timezone'] : CRONTAB_FIELDS;
  return Object.fromEntries(names.map((field) => [field, fields[field]]));
}

function objectOf(value: unknown, what: string): Readonly<Record<string, unknown>> {
  if (isObjectNotArray(value)) return value;
  throw new DecodeError(`${what} is not an object`);
}

/** Returns a copy of arguments or options with every Date converted to redbeat's JSON format. */
function replaceDates(value: unknown): unknown {
  return mapDeep(value, (item) => (types.isDate(item) ? writeDatetime(item.getTime(), 'UTC') : undefined));
}

function restoreDates(value: unknown): unknown {
  return mapDeep(value, (item) => (isDatetime(item) ? new Date(readDatetime(item).epochMs) : undefined));
}

/**
 * Returns a deep copy in which each object is replaced by the result of `replace`, unless that is undefined. Other
 * class instances are kept as they are.
 */
function mapDeep(value: unknown, replace: (item: object) => unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const replaced = replace(value);
  if (replaced !== undefined) return replaced;
  if (Array.isArray(value)) return value.map((item) => mapDeep(item, replace));
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, mapDeep(item, replace)]));
}
