/** Schedules as they are written: in the setting `beat_schedule`, and as redbeat keeps them in Redis. */
import { flag, readWritten } from '../../config/kinds.ts';
import { numberIn, secondsIn, variableText } from '../../config/env-values.ts';
import { readWrittenData } from '../../config/lenient-json.ts';
import { ConfigError } from '../../errors.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { crontab } from './crontab.ts';
import { schedule } from './interval.ts';
import type { Schedule } from './schedule.ts';
import { solar, type SolarEvent } from './solar.ts';

/**
 * @param value - a Schedule, a number of seconds, a line of a crontab, or an object that says its `__type__`, as
 *   `toJSON` makes it
 * @param where - what the error names: `beat_schedule.cleanup`
 * @throws ConfigError that says what is wrong
 */
export function readSchedule(value: unknown, where: string): Schedule {
  try {
    return read(value);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    throw new ConfigError(`${where}: ${error.message}`, { cause: error });
  }
}

const USUAL = 'seconds between two runs, or a line of a crontab, such as "0 9 * * mon-fri"';

function read(value: unknown): Schedule {
  if (typeof value === 'number') return schedule(value);
  if (typeof value === 'string') return readLine(value);
  if (typeof value !== 'object' || value === null) {
    const given = String(value);
    const what = given === 'undefined' ? 'the schedule is missing' : `a schedule is not ${given}`;
    throw new ConfigError(`${what}: write ${USUAL}`);
  }
  if (isSchedule(value)) return value;
  const { __type__: type, ...fields } = value as Readonly<Record<string, unknown>>;
  switch (type) {
    case 'interval':
      refuseOthers(type, fields, ['every', 'relative']);
      return schedule(numberOf(fields['every']), { relative: readRelative(fields['relative']) });
    case 'crontab':
      return crontab(fields);
    case 'solar':
      refuseOthers(type, fields, ['event', 'lat', 'lon']);
      return solar(fields['event'] as SolarEvent, numberOf(fields['lat']), numberOf(fields['lon']));
    case 'rrule':
      throw new ConfigError('celeriac has no recurrence rules (rrule); a crontab may say the same');
    case undefined:
      throw new ConfigError(`a schedule has a "__type__": interval, crontab or solar. It can also be ${USUAL}`);
    default:
      throw new ConfigError(`a schedule of type ${JSON.stringify(type)} is not known`);
  }
}

/** A crontab, or how long between two runs, as variables, spreadsheets and Python's settings have it. */
function readLine(text: string): Schedule {
  const line = variableText(text);
  const fields = /^(?:celery\.schedules\.)?crontab\((.*)\)$/su.exec(line)?.[1]?.replace(/\b([a-z_]+)\s*=/gu, '$1:');
  const written = fields === undefined ? undefined : readWrittenData(`{${fields}}`);
  if (isPlainObject(written)) return crontab(written);
  const seconds = numberIn(line);
  if (typeof seconds === 'number') return schedule(seconds);
  const period = secondsIn(line.replace(/^every\s+/iu, ''));
  if (period === undefined) return crontab.fromString(text);
  // 10:30:00 may be a time of the day.
  if (line.includes(':')) throw new ConfigError(`"${text}" is no schedule; write ${period}, in seconds`);
  return schedule(period);
}

/** @throws ConfigError for a text that is neither yes nor no. */
function readRelative(value: unknown): boolean {
  const relative = readWritten(flag, value ?? false);
  if (relative === undefined) throw new ConfigError(`relative must be ${flag.expected}, not ${JSON.stringify(value)}`);
  return relative;
}

function numberOf(value: unknown): number {
  return (typeof value === 'string' ? numberIn(value) : value) as number;
}

/** Another field would change what is meant: `{ every: 5, period: 'minutes' }`. */
function refuseOthers(type: string, fields: object, known: readonly string[]): void {
  const other = Object.keys(fields).find((name) => !known.includes(name));
  if (other === undefined) return;
  const nearest = nearestName(other, known);
  const hint = nearest === null ? `it has ${known.join(', ')}` : `did you mean "${nearest}"?`;
  throw new ConfigError(`a schedule of type ${type} has no "${other}"; ${hint}`);
}

function isSchedule(value: object): value is Schedule {
  return 'isDue' in value && typeof value.isDue === 'function';
}
