/**
 * Reads and validates the periodic tasks defined in the settings and on the app. Counterpart: Scheduler._maybe_entry
 * and ScheduleEntry of celery/beat.py, 5.6.3.
 */
import { needsCleanup } from '../backend/choice.ts';
import type { CoreApp } from '../client/app.ts';
import type { Config } from '../config/config.ts';
import { parseNumber } from '../config/env-values.ts';
import { ConfigError } from '../errors.ts';
import { checkedOptions } from '../protocol/call-options.ts';
import { fromWireOptions, toWireOptions } from '../tasks/options/send-options.ts';
import { errorMessage } from '../util/values/error-message.ts';
import { nearestName } from '../util/values/nearest.ts';
import type { EntryDefinition } from './entry.ts';
import { intervalSeconds } from './schedules/interval.ts';
import { readSchedule } from './schedules/read-schedule.ts';
import type { Schedule } from './schedules/schedule.ts';
import { isPlainObject } from '../util/values/objects.ts';

const FIELDS: readonly string[] = ['task', 'schedule', 'args', 'kwargs', 'options', 'relative'];

/**
 * Returns the entries of `beat_schedule` and those added with `app.addPeriodicTask`. If both use the same name,
 * `addPeriodicTask` wins.
 *
 * @throws ConfigError that names the invalid entry and the problem.
 */
export function readEntries(app: CoreApp): EntryDefinition[] {
  const given = new Map<string, unknown>([
    ...cleanupEntry(app.config),
    ...Object.entries(app.config.beatSchedule),
    ...app.periodicTasks.entries,
  ]);
  return [...given].map(([name, fields]) => readEntry(name, fields));
}

/**
 * Returns the built-in entry that deletes expired results from a database backend every night, if one is needed.
 * Counterpart: install_default_entries of celery/beat.py, 5.7.0.
 */
function cleanupEntry(config: Config): [string, unknown][] {
  if (!config.resultExpires || !needsCleanup(config)) return [];
  const task = 'celery.backend_cleanup';
  return [[task, { task, schedule: { __type__: 'crontab', minute: '0', hour: '4' }, options: { expires: 12 * 3600 } }]];
}

/**
 * Parses and validates one entry in the format of `beat_schedule`.
 *
 * @param origin - the source of the entry, used as the prefix of error messages.
 * @throws ConfigError if the entry is invalid.
 */
export function readEntry(name: string, fields: unknown, origin = 'beat_schedule'): EntryDefinition {
  const where = `${origin}: entry "${name}"`;
  const fail = (what: string, cause?: unknown): never => {
    throw new ConfigError(`${where}: ${what}`, { cause });
  };
  if (!isPlainObject(fields)) return fail(`it must be a dict of ${FIELDS.join(', ')}`);
  for (const field of Object.keys(fields)) {
    if (FIELDS.includes(field)) continue;
    const nearest = nearestName(field, FIELDS);
    const hint = nearest === null ? `: an entry has ${FIELDS.join(', ')}` : `, did you mean "${nearest}"?`;
    return fail(`unknown field "${field}"${hint}`);
  }
  const { task, args = [], kwargs = {}, options = {} } = withoutNulls(fields);
  if (typeof task !== 'string' || task.trim() === '') return fail('it needs the name of a task');
  if (!Array.isArray(args)) return fail('args must be a list');
  if (!isPlainObject(kwargs)) return fail('kwargs must be a dict');
  if (!isPlainObject(options)) return fail('options must be a dict');
  return {
    name,
    task: task.trim(),
    schedule: scheduleOf(fields, where),
    args: args as unknown[],
    kwargs,
    options: optionsOf(options, fail),
  };
}

function scheduleOf({ schedule: given, relative }: Readonly<Record<string, unknown>>, where: string): Schedule {
  // As in Celery's `maybe_schedule`, `relative` only applies if the schedule is a number of seconds.
  const seconds = typeof given === 'string' ? parseNumber(given) : intervalSeconds(given, `${where}: its schedule`);
  return readSchedule(typeof seconds === 'number' ? { __type__: 'interval', every: seconds, relative } : given, where);
}

/** Validates the send options of an entry. Accepts both Celery's snake_case names and our camelCase names. */
function optionsOf(
  options: Readonly<Record<string, unknown>>,
  fail: (what: string, cause: unknown) => never,
): EntryDefinition['options'] {
  try {
    return checkedOptions(withTrimmedNames(fromWireOptions(toWireOptions(options))));
  } catch (error) {
    return fail(errorMessage(error), error);
  }
}

const ROUTING_OPTIONS = ['queue', 'exchange', 'routingKey'] as const;

/** Trims whitespace from the queue, exchange and routing key, as is done for these names in all other settings. */
function withTrimmedNames(options: EntryDefinition['options']): EntryDefinition['options'] {
  const names = ROUTING_OPTIONS.flatMap((name) => {
    const given: unknown = options[name];
    return typeof given === 'string' ? [[name, given.trim()] as const] : [];
  });
  return { ...options, ...Object.fromEntries(names) };
}

/** Removes fields that are null, because Python's None means that a field is omitted. */
function withoutNulls(fields: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null));
}
