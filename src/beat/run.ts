/**
 * Identifies one run of a periodic task. A scheduler stores it before it sends the task, so that the next beat can
 * repeat the send after a crash, and the broker recognizes the repetition by its mark. Celery has no counterpart.
 */
import type { SendMark } from '../broker/routing/send-marks.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { Crontab } from './schedules/crontab.ts';
import type { Schedule, ScheduleContext } from './schedules/schedule.ts';

export interface Run {
  readonly taskId: string;
  readonly mark: SendMark;
  /** When beat found the entry due, in Unix milliseconds. */
  readonly at: number;
  /** True if another beat process has begun this run. */
  readonly isInherited: boolean;
}

/** Reads a run that a beat process has stored as JSON. Returns undefined if it is invalid. */
export function readRun(value: unknown): Run | undefined {
  if (!isPlainObject(value) || !isPlainObject(value['mark'])) return undefined;
  const { taskId, at } = value;
  const { name, number } = value['mark'];
  if (typeof taskId !== 'string' || typeof at !== 'number') return undefined;
  if (typeof name !== 'string' || typeof number !== 'number') return undefined;
  return { taskId, at, mark: { name, number }, isInherited: true };
}

/** Returns true if `beat_cron_starting_deadline` forbids sending a run that was found due at `at`. */
export function isPastDeadline(schedule: Schedule, at: number, now: number, context: ScheduleContext): boolean {
  return now - at > (context.deadlineSeconds ?? Infinity) * 1000 && schedule instanceof Crontab;
}

/** Returns true for Unix milliseconds within the range of a JavaScript Date, which ends in the year 275760. */
export function isTime(value: unknown): value is number {
  return typeof value === 'number' && !Number.isNaN(new Date(value).getTime());
}
