/**
 * Keeps an edit of a crontab from sending its task. Differs from Celery, which counts the new crontab from the last run,
 * so that moving a daily task to an hour that has passed sends it a second time that day.
 */
import { isPlainObject } from '../util/values/objects.ts';
import { isPastDeadline, isTime } from './run.ts';
import { Crontab } from './schedules/crontab.ts';
import type { Schedule } from './schedules/schedule.ts';

/** The latest change of an entry's schedule. It applies until the entry's next run. */
export interface ScheduleChange {
  /** Unix milliseconds. */
  readonly at: number;
  /** True if the previous schedule had a run due at that time. */
  readonly wasDue: boolean;
}

/** Returns true if `schedule` is a crontab that differs from the `previous` schedule, and so counts from the change. */
export function isChangedCrontab(previous: Schedule, schedule: Schedule): boolean {
  return schedule instanceof Crontab && JSON.stringify(previous.toJSON()) !== JSON.stringify(schedule.toJSON());
}

/** Returns the schedule as it applies after a change: without earlier times, but with the run that was already due. */
export function afterChange(schedule: Schedule, change: ScheduleChange | undefined): Pick<Schedule, 'isDue'> {
  if (change === undefined || !(schedule instanceof Crontab)) return schedule;
  return {
    isDue: (lastRunAt, now, context) => {
      const due = schedule.isDue(Math.max(lastRunAt, change.at), now, context);
      return change.wasDue && !isPastDeadline(schedule, change.at, now, context) ? { ...due, isDue: true } : due;
    },
  };
}

/** Reads a change that was stored as JSON. Returns undefined if it is invalid. */
export function readChange(value: unknown): ScheduleChange | undefined {
  if (!isPlainObject(value)) return undefined;
  const { at, wasDue } = value;
  return isTime(at) ? { at, wasDue: wasDue === true } : undefined;
}
