/** Parses schedules from the `beat_schedule` setting and from redbeat's JSON in Redis. */
import { flag, readLenient } from '../../config/kinds.ts';
import { parseNumber, parseDuration, cleanEnvValue } from '../../config/env-values.ts';
import { tryLenientJson } from '../../config/lenient-json.ts';
import { ConfigError } from '../../errors.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { crontab } from './crontab.ts';
import { schedule } from './interval.ts';
import type { Schedule } from './schedule.ts';
import { solar, type SolarEvent } from './solar.ts';

/**
 * Converts a configured value to a Schedule.
 *
 * @param value - a Schedule, a number of seconds, a cron expression, or an object with a `__type__`, as returned by
 * `toJSON`.
 * @param where - the prefix for error messages, such as `beat_schedule.cleanup`.
 * @throws ConfigError if the value is not a valid schedule.
 */
export function readSchedule(value: unknown, where: string): Schedule {
  try {
    return read(value);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    throw new ConfigError(`${where}: ${error.message}`, { cause: error });
  }
}

const EXPECTED_FORMS = 'seconds between two runs, or a line of a crontab, such as "0 9 * * mon-fri"';

function read(value: unknown): Schedule {
  if (typeof value === 'number') return schedule(value);
  if (typeof value === 'string') return parseScheduleString(value);
  if (typeof value !== 'object' || value === null) {
    const given = String(value);
    const what = given === 'undefined' ? 'the schedule is missing' : `a schedule is not ${given}`;
    throw new ConfigError(`${what}: write ${EXPECTED_FORMS}`);
  }
  if (isSchedule(value)) return value;
  const { __type__: type, ...fields } = value as Readonly<Record<string, unknown>>;
  switch (type) {
    case 'interval':
      rejectUnknownFields(type, fields, ['every', 'relative']);
      return schedule(numberOf(fields['every']), { relative: readRelative(fields['relative']) });
    case 'crontab':
      return crontab(fields);
    case 'solar':
      rejectUnknownFields(type, fields, ['event', 'lat', 'lon']);
      return solar(fields['event'] as SolarEvent, numberOf(fields['lat']), numberOf(fields['lon']));
    case 'rrule':
      throw new ConfigError('celeriac does not support recurrence rules (rrule); use a crontab instead');
    case undefined:
      throw new ConfigError(
        `a schedule has a "__type__": interval, crontab or solar. It can also be ${EXPECTED_FORMS}`,
      );
    default:
      throw new ConfigError(`a schedule of type ${JSON.stringify(type)} is not known`);
  }
}

/**
 * Parses a string as a cron expression, a Python `crontab(...)` call, or an interval such as `30` or `every 10m`. Such
 * strings come from environment variables, spreadsheets and Python settings.
 */
function parseScheduleString(text: string): Schedule {
  const line = cleanEnvValue(text);
  const fields = /^(?:celery\.schedules\.)?crontab\((.*)\)$/su.exec(line)?.[1]?.replace(/\b([a-z_]+)\s*=/gu, '$1:');
  const written = fields === undefined ? undefined : tryLenientJson(`{${fields}}`);
  if (isPlainObject(written)) return crontab(written);
  const seconds = parseNumber(line);
  if (typeof seconds === 'number') return schedule(seconds);
  const period = parseDuration(line.replace(/^every\s+/iu, ''));
  if (period === undefined) return crontab.fromString(text);
  // The text parsed as a duration. Reject it if it has colons, as in `10:30:00`, because the user may have meant a time
  // of day instead of "every ten and a half hours".
  if (line.includes(':')) throw new ConfigError(`"${text}" is not a valid schedule; write ${period}, in seconds`);
  return schedule(period);
}

/** @throws ConfigError if the value cannot be read as a boolean. */
function readRelative(value: unknown): boolean {
  const relative = readLenient(flag, value ?? false);
  if (relative === undefined) throw new ConfigError(`relative must be ${flag.expected}, not ${JSON.stringify(value)}`);
  return relative;
}

function numberOf(value: unknown): number {
  return (typeof value === 'string' ? parseNumber(value) : value) as number;
}

/** Throws on unknown fields, because ignoring one could change the meaning, as in `{ every: 5, period: 'minutes' }`. */
function rejectUnknownFields(type: string, fields: object, known: readonly string[]): void {
  const other = Object.keys(fields).find((name) => !known.includes(name));
  if (other === undefined) return;
  const nearest = nearestName(other, known);
  const hint = nearest === null ? `it has ${known.join(', ')}` : `did you mean "${nearest}"?`;
  throw new ConfigError(`a schedule of type ${type} has no "${other}"; ${hint}`);
}

function isSchedule(value: object): value is Schedule {
  return 'isDue' in value && typeof value.isDue === 'function';
}
