/** Settings for beat, the periodic task scheduler. */

import { amount, count, dict, flag, name, nullable, text } from '../kinds.ts';
import { NOTHING, SECONDS, row } from '../row.ts';

export const BEAT = {
  // CELERY_BEAT_SCHEDULE cannot be used here, because Celery uses that variable for the file name of `celery beat -s`.
  beat_schedule: row(dict, NOTHING, 'Periodic tasks by name.', { env: 'CELERIAC_BEAT_SCHEDULE' }),
  beat_scheduler: row(
    name,
    'celery.beat:PersistentScheduler',
    'Where entries and their last runs are kept (write/beat.md).',
  ),
  beat_schedule_filename: row(text, 'celerybeat-schedule', 'File for the last runs.'),
  beat_max_loop_interval: row(amount, 0, 'Longest sleep of the beat; 0: the default of the scheduler.', SECONDS),
  beat_sync_every: row(count(), 0, 'Write the file after this many tasks; 0: when no more tasks are due.'),
  beat_enable_remote_control: row(flag, false, 'The beat answers `celery inspect ping`.', {
    flag: 'beat --enable-remote-control',
  }),
  beat_remote_control_max_tick_age: row(
    nullable(amount),
    null,
    'The beat stops answering if it has not looked for due tasks for this long; null: twice its longest sleep, and at least 60 s; 0: it always answers.',
    SECONDS,
  ),
  beat_cron_starting_deadline: row(
    nullable(count()),
    null,
    'How late a crontab entry that was missed is still sent.',
    SECONDS,
  ),
} as const;
