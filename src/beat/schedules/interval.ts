/** Schedules that run at a fixed interval. Counterpart: schedule of celery/schedules.py, 5.7.0. */
import { ConfigError } from '../../errors.ts';
import { humanDuration } from '../../log/celery-log-lines.ts';
import { shareType } from '../../util/values/share-type.ts';
import type { Due, Schedule, ScheduleContext } from './schedule.ts';
import { DAY, HOUR, instantOf, instantsOf, MINUTE, wallTimeAt } from '../../protocol/values/wall-clock.ts';
import { plainTime, type TemporalDuration } from '../../util/values/temporal.ts';

/** Options of `schedule()`, which runs a task at a fixed interval. */
export interface IntervalOptions {
  /**
   * If true, run times are rounded down to a whole day, hour, minute or second, using the largest of these units that
   * fits in the interval.
   */
  readonly relative?: boolean;
}

/**
 * Creates a schedule that runs every `seconds` seconds, counted from the previous run. For example, `schedule(30)` runs
 * every 30 seconds, and `schedule(86_400, { relative: true })` runs at midnight.
 */
export function schedule(seconds: number | TemporalDuration, options: IntervalOptions = {}): Schedule {
  return new Interval(intervalSeconds(seconds), options.relative ?? false);
}

/** Returns a Duration as seconds, and any value that is not of Temporal unchanged. @throws ConfigError */
export function intervalSeconds<Value>(value: Value, what = 'an interval'): Exclude<Value, TemporalDuration> | number {
  try {
    return plainTime(value, 'duration', what) as number;
  } catch (cause) {
    throw new ConfigError((cause as Error).message, { cause });
  }
}

/** Maximum interval, about 3,000 years. Adding it to the last run time still gives a valid Date. */
const MAX_SECONDS = 1e11;

const UNITS = [DAY, HOUR, MINUTE, 1000];

export class Interval implements Schedule {
  readonly #seconds: number;
  readonly #isRelative: boolean;

  constructor(seconds: number, isRelative: boolean) {
    if (!Number.isFinite(seconds) || seconds <= 0)
      throw new ConfigError(`an interval is a number of seconds above 0, not ${String(seconds)}`);
    if (seconds > MAX_SECONDS) throw new ConfigError(`an interval of ${seconds} seconds is too long`);
    this.#seconds = seconds;
    this.#isRelative = isRelative;
  }

  isDue(lastRunAt: number, now: number, { zone }: ScheduleContext): Due {
    const dueAt = this.#next(lastRunAt, zone);
    if (dueAt > now) return { isDue: false, nextSeconds: (dueAt - now) / 1000 };
    // The entry is due, so count the next interval from now. A relative schedule rounds that time down, so a late run
    // does not shift the following ones off the full minute, hour or day.
    return { isDue: true, nextSeconds: (this.#next(now, zone) - now) / 1000 };
  }

  #next(instant: number, zone: string): number {
    const length = this.#seconds * 1000;
    const end = instant + length;
    const unit = UNITS.find((size) => length >= size);
    if (!this.#isRelative || unit === undefined) return end;
    const down = (time: number): number => Math.floor(time / unit) * unit;
    // Add the interval to the local time and round down to local midnight. Adding it to the Unix time would be off by
    // an hour on the days when daylight saving time changes, which have 23 or 25 hours.
    if (unit === DAY) return instantOf(down(wallTimeAt(instant, zone) + length), zone);
    const boundary = down(wallTimeAt(end, zone));
    const [first, second = first] = instantsOf(boundary, zone);
    const latest = second <= end ? second : first;
    // `latest` is the end of the interval, rounded down to a whole unit. In zones that set the clock back by half an
    // hour, that can be the previous run's own time, so the task would be due again at once. Use the next whole unit
    // then.
    return latest > instant ? latest : instantOf(boundary + unit, zone);
  }

  toJSON(): Readonly<Record<string, unknown>> {
    return { __type__: 'interval', every: this.#seconds, relative: this.#isRelative };
  }

  toString(): string {
    return `<freq: ${humanDuration(this.#seconds)}>`;
  }
}

shareType(Interval, 'Interval');
