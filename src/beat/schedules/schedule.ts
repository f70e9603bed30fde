/**
 * Types for schedules, which decide when a periodic task runs. Counterpart: BaseSchedule and schedstate of
 * celery/schedules.py, 5.6.3.
 */

/** The settings that `Schedule.isDue` needs in addition to the last run time and the current time. */
export interface ScheduleContext {
  /** IANA name of the time zone of crontabs that have none of their own, from the `timezone` setting. */
  readonly zone: string;
  /**
   * How many seconds late a missed crontab run may still be sent (`beat_cron_starting_deadline`). Null means no limit.
   */
  readonly deadlineSeconds: number | null;
}

/** The answer of `Schedule.isDue`: whether to send the task now, and when to ask again. */
export interface Due {
  /** True if the task should be sent now. */
  readonly isDue: boolean;
  /**
   * Seconds until the schedule should be checked again. If the task is due now, this is the time until the following
   * run.
   */
  readonly nextSeconds: number;
}

/** Decides when a periodic task is due. `schedule()`, `crontab()` and `solar()` create one. */
export interface Schedule {
  /** Returns whether the task is due, and when to check again. `lastRunAt` and `now` are in Unix milliseconds. */
  isDue(lastRunAt: number, now: number, context: ScheduleContext): Due;
  /**
   * Returns the schedule in redbeat's JSON format, such as
   * `{ "__type__": "interval", "every": 10, "relative": false }`.
   */
  toJSON(): Readonly<Record<string, unknown>>;
  /**
   * Returns the schedule as Celery prints it, such as `<freq: 10.00 seconds>` or
   * `<crontab: *\/5 * * * * (m/h/dM/MY/d)>`.
   */
  toString(): string;
}
