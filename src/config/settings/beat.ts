/** Settings for beat, the periodic task scheduler. */

import { amount, count, dict, flag, name, text } from '../kinds.ts';
import { EMPTY_DICT, optional, row, SECONDS } from '../row.ts';

export const BEAT = {
  // This setting's variable would normally be CELERY_BEAT_SCHEDULE. Celery already uses that name for the `beat
  // --schedule` option (a file path), so the variable has the CELERIAC_ prefix instead.
  beat_schedule: row(dict, EMPTY_DICT, 'Periodic tasks by name.', { env: 'CELERIAC_BEAT_SCHEDULE' }),
  celeriac_python_beat_schedule: row(
    dict,
    EMPTY_DICT,
    "The periodic tasks that Python's beat sends, in the form of beat_schedule. The console shows them; no celeriac beat sends them.",
  ),
  beat_scheduler: row(
    name,
    'celery.beat:PersistentScheduler',
    'The scheduler, which determines where entries and their last run times are stored (write/beat.md).',
  ),
  beat_schedule_filename: row(text, 'celerybeat-schedule', 'File that stores the last run times of periodic tasks.'),
  beat_max_loop_interval: row(
    amount,
    0,
    'Maximum time that beat sleeps between checks of the schedule; 0: the default of the scheduler.',
    SECONDS,
  ),
  beat_sync_every: row(count(), 0, 'Write the schedule file after this many tasks; 0: when no more tasks are due.'),
  beat_enable_remote_control: row(flag, false, 'Make beat reply to `celery inspect ping`.', {
    flag: 'beat --enable-remote-control',
  }),
  beat_remote_control_max_tick_age: optional(
    amount,
    'Beat stops replying to ping if it has not checked for due tasks for this long; null: twice its maximum sleep, and at least 60 s; 0: it always replies.',
    SECONDS,
  ),
  beat_cron_starting_deadline: optional(count(), 'How late a missed crontab run may still be sent.', SECONDS),
} as const;
