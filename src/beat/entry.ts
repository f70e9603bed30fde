/** Types for a periodic task: which task to send, and when. Counterpart: ScheduleEntry of celery/beat.py, 5.6.3. */
import type { SendOptions } from '../client/send.ts';
import type { Schedule } from './schedules/schedule.ts';

/** The definition of a periodic task, as given in `beat_schedule` or stored by redbeat. */
export interface EntryDefinition {
  /** Identifies the entry in the schedule and in beat's log. */
  readonly name: string;
  /** The name of the task to send. */
  readonly task: string;
  /** When the task is sent. */
  readonly schedule: Schedule;
  /** The positional arguments of each call. */
  readonly args: readonly unknown[];
  /** The keyword arguments of each call. */
  readonly kwargs: Readonly<Record<string, unknown>>;
  /** Options for sending the task, the same as for `applyAsync`. */
  readonly options: Omit<SendOptions, 'args' | 'kwargs'>;
}

/** The stored run history of a periodic task. */
export interface EntryRuns {
  /** When the task was last sent, in Unix milliseconds. For an entry that has never run, when beat first saw it. */
  readonly lastRunAt: number;
  readonly totalRunCount: number;
}

export interface Entry extends EntryDefinition, EntryRuns {}
