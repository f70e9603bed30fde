/** Cron-style schedules, which run at given times and dates. Counterpart: crontab of celery/schedules.py, 5.6.3. */
import { camelCase } from '../../config/table.ts';
import { valueHint, cleanEnvValue } from '../../config/env-values.ts';
import { ConfigError } from '../../errors.ts';
import { isZoneName } from '../../protocol/values/durations-and-zones.ts';
import { shareType } from '../../util/values/share-type.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { expandField, FIELD_NAMES, LAST_DAY, type FieldName } from './crontab-fields.ts';
import type { Due, Schedule, ScheduleContext } from './schedule.ts';
import { DAY, HOUR, instantsOf, MINUTE, wallTimeAt } from '../../protocol/values/wall-clock.ts';

/**
 * The value of a crontab field: a pattern such as `'*'`, `'*\/15'`, `'8-17/2,20'` or `'mon-fri'`, a number, or a list
 * of numbers.
 */
export type CrontabField = number | string | Iterable<number>;

/**
 * The fields of a crontab. Omitted fields default to `'*'`. All fields must match, so `dayOfMonth: '1-7', dayOfWeek:
 * 'mon'` means the first Monday of each month.
 */
export interface CrontabOptions {
  /** Minute of the hour, from 0 to 59. */
  readonly minute?: CrontabField;
  /** Hour of the day, from 0 to 23. */
  readonly hour?: CrontabField;
  /** Day of the week, from 0 (Sunday) to 6, or a name such as `'mon'`. */
  readonly dayOfWeek?: CrontabField;
  /** Day of the month, from 1 to 31, or `'L'` for the last day. */
  readonly dayOfMonth?: CrontabField;
  /** Month, from 1 (January) to 12. */
  readonly monthOfYear?: CrontabField;
  /**
   * IANA name of the time zone in which the fields are evaluated, such as `'Asia/Tokyo'`.
   * @defaultValue the `timezone` setting
   */
  readonly timezone?: string;
  /** Same as `dayOfWeek`. Celery's snake_case names are accepted too. */
  readonly day_of_week?: CrontabField;
  /** Same as `dayOfMonth`. */
  readonly day_of_month?: CrontabField;
  /** Same as `monthOfYear`. */
  readonly month_of_year?: CrontabField;
}

const NAMES = [...FIELD_NAMES.map(camelCase), 'timezone'];

/**
 * Creates a cron-style schedule, by default in the time zone of the `timezone` setting.
 * @example
 * ```ts
 * import { crontab } from 'celeriac';
 * import { add, app } from './tasks.ts';
 *
 * app.addPeriodicTask(crontab({ minute: 30, hour: 7, dayOfWeek: 'mon-fri' }), add.s(2, 2));
 * ```
 */
export function crontab(options: CrontabOptions = {}): Schedule {
  // oxlint-disable-next-line prefer-rest-params -- see canvas/call-checks.ts
  if (typeof options === 'number' || (arguments[1] as CrontabOptions | undefined)?.timezone !== undefined)
    throw new ConfigError("crontab() takes one object, such as { minute: 0, hour: 9, timezone: 'Asia/Tokyo' }");
  const given = new Map<string, unknown>(Object.entries(options).filter(([, value]) => value !== undefined));
  // An inherited field, such as the getter `hour` of a Temporal.PlainTime, would count as omitted, and so as `*`.
  const inherited = [...NAMES, ...FIELD_NAMES].find(
    (name) => !given.has(name) && Reflect.get(Object(options), name) !== undefined,
  );
  if (inherited !== undefined || Object.prototype.toString.call(options).includes('Temporal.'))
    throw new ConfigError('crontab() takes a plain object, such as { hour: time.hour, minute: time.minute }');
  const texts = FIELD_NAMES.map((name) => {
    const key = given.has(name) ? name : camelCase(name);
    const text = fieldText(given.get(key) ?? '*');
    given.delete(key);
    return [name, text] as const;
  });
  const zone = readZone(given.get('timezone') ?? null);
  given.delete('timezone');
  for (const unknown of given.keys()) {
    const nearest = nearestName(unknown, NAMES);
    throw new ConfigError(`a crontab has no "${unknown}"${nearest === null ? '' : `; did you mean "${nearest}"?`}`);
  }
  return new Crontab(Object.fromEntries(texts) as Record<FieldName, string>, zone);
}

/** Differs from Celery, whose crontabs have no time zone of their own. */
function readZone(given: unknown): string | null {
  if (given === null) return null;
  if (typeof given === 'string' && isZoneName(given)) return given;
  throw new ConfigError(`timezone must be an IANA time zone, such as "Asia/Tokyo", not ${JSON.stringify(given)}`);
}

/** The standard cron shorthands and their expressions. */
const SHORTHANDS: Readonly<Record<string, string>> = {
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
  '@monthly': '0 0 1 * *',
  '@weekly': '0 0 * * 0',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@hourly': '0 * * * *',
};

/**
 * Creates a schedule from a cron expression with five fields: minute, hour, day of month, month, day of week. Example:
 * `crontab.fromString('30 7 * * mon-fri', { timezone: 'Asia/Tokyo' })`.
 */
crontab.fromString = (line: string, options: Pick<CrontabOptions, 'timezone'> = {}): Schedule => {
  if (typeof options === 'string')
    throw new ConfigError(`give the time zone of a crontab as { timezone: ${JSON.stringify(options)} }`);
  const trimmed = cleanEnvValue(line);
  const texts = (SHORTHANDS[trimmed.toLowerCase()] ?? trimmed).split(/\s+/);
  if (texts.length !== FIELD_NAMES.length) {
    const seconds = texts.length === 6 ? '; there is no field for seconds' : '';
    const given = texts[0] === '' ? 0 : texts.length;
    throw new ConfigError(`a crontab has 5 fields, "${line}" has ${given}${valueHint(line) || seconds}`);
  }
  return crontab({ ...options, ...Object.fromEntries(FIELD_NAMES.map((name, index) => [name, texts[index]])) });
};

function fieldText(field: unknown): string {
  return typeof field === 'object' && field !== null && Symbol.iterator in field
    ? [...(field as Iterable<unknown>)].join(',')
    : String(field);
}

/**
 * How far ahead to search for a matching day. February 29 on a given weekday can be up to 40 years away, for example
 * from 2072.
 */
const MAX_SEARCH_MONTHS = 40 * 12;

export class Crontab implements Schedule {
  readonly #texts: Readonly<Record<FieldName, string>>;
  readonly #zone: string | null;
  readonly #minutes: readonly number[];
  readonly #hours: readonly number[];
  readonly #daysOfMonth: ReadonlySet<number>;
  readonly #months: ReadonlySet<number>;
  readonly #daysOfWeek: ReadonlySet<number>;

  constructor(texts: Readonly<Record<FieldName, string>>, zone: string | null) {
    this.#zone = zone;
    this.#texts = texts;
    this.#minutes = expandField('minute', texts.minute);
    this.#hours = expandField('hour', texts.hour);
    this.#daysOfMonth = new Set(expandField('day_of_month', texts.day_of_month));
    this.#months = new Set(expandField('month_of_year', texts.month_of_year));
    this.#daysOfWeek = new Set(expandField('day_of_week', texts.day_of_week));
    // Search for a matching day and discard the result. The search throws for a date that never occurs, such as
    // February 30, so the error appears when the schedule is defined instead of while beat runs.
    this.#dayAfter(0);
  }

  isDue(lastRunAt: number, now: number, { zone: appZone, deadlineSeconds }: ScheduleContext): Due {
    const zone = this.#zone ?? appZone;
    const dueAt = this.#next(lastRunAt, zone);
    if (now < dueAt) return { isDue: false, nextSeconds: (dueAt - now) / 1000 };
    const earliest = now - (deadlineSeconds ?? Infinity) * 1000;
    return {
      isDue: dueAt >= earliest || this.#next(earliest - 1, zone) <= now,
      nextSeconds: (this.#next(now, zone) - now) / 1000,
    };
  }

  /**
   * Returns the first time after `instant` that matches the crontab in the given time zone.
   *
   * Differs from Celery in the hour that repeats when daylight saving time ends. Normally that hour matches only once,
   * so a daily task does not run twice. If the crontab matches every hour, both occurrences match, so there is no gap.
   * Celery's beat either pauses or sends the task endlessly.
   */
  #next(instant: number, zone: string): number {
    const wallTime = wallTimeAt(instant, zone);
    const [first, second = first] = instantsOf(wallTime, zone);
    const isEachHour = this.#hours.length === 24;
    let next = Infinity;
    let time = isEachHour ? wallTime - (second - first) : wallTime;
    while (next === Infinity || time <= wallTime) {
      time = this.#wallTimeAfter(time);
      const [once, again = once] = instantsOf(time, zone);
      if (once > instant) next = Math.min(next, once);
      else if (isEachHour && again > instant) next = Math.min(next, again);
    }
    return next;
  }

  #wallTimeAfter(wallTime: number): number {
    const [firstHour = 0] = this.#hours;
    const [firstMinute = 0] = this.#minutes;
    const day = Math.floor(wallTime / DAY) * DAY;
    if (this.#hasDay(day)) {
      const hour = Math.floor((wallTime - day) / HOUR);
      const minute = Math.floor((wallTime - day - hour * HOUR) / MINUTE);
      const nextMinute = this.#hours.includes(hour) ? this.#minutes.find((each) => each > minute) : undefined;
      if (nextMinute !== undefined) return day + hour * HOUR + nextMinute * MINUTE;
      const nextHour = this.#hours.find((each) => each > hour);
      if (nextHour !== undefined) return day + nextHour * HOUR + firstMinute * MINUTE;
    }
    return this.#dayAfter(day) + firstHour * HOUR + firstMinute * MINUTE;
  }

  #dayAfter(day: number): number {
    const year = new Date(day).getUTCFullYear();
    const thisMonth = new Date(day).getUTCMonth();
    for (let month = thisMonth; month <= thisMonth + MAX_SEARCH_MONTHS; month++) {
      if (!this.#months.has((month % 12) + 1)) continue;
      const end = Date.UTC(year, month + 1);
      for (let next = Math.max(day + DAY, Date.UTC(year, month)); next < end; next += DAY)
        if (this.#hasDay(next)) return next;
    }
    throw new ConfigError(`${this.toString()} never matches any date`);
  }

  #hasDay(day: number): boolean {
    const date = new Date(day);
    return (
      this.#months.has(date.getUTCMonth() + 1) &&
      (this.#daysOfMonth.has(date.getUTCDate()) ||
        (this.#daysOfMonth.has(LAST_DAY) && new Date(day + DAY).getUTCDate() === 1)) &&
      this.#daysOfWeek.has(date.getUTCDay())
    );
  }

  toJSON(): Readonly<Record<string, unknown>> {
    return { __type__: 'crontab', ...this.#texts, ...(this.#zone === null ? {} : { timezone: this.#zone }) };
  }

  toString(): string {
    const zone = this.#zone === null ? '' : ` ${this.#zone}`;
    return `<crontab: ${Object.values(this.#texts).join(' ')} (m/h/dM/MY/d)${zone}>`;
  }
}

shareType(Crontab, 'Crontab');
