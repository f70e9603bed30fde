/** Settings for task history: the failed tasks that workers store, and the events that the job manager records. */

import { count, flag, nullable } from '../kinds.ts';
import { row } from '../row.ts';

const WEEK = 604_800;

export const HISTORY = {
  celeriac_keep_failed: row(
    nullable(flag),
    null,
    'Workers keep the message of a failed task, so that it can run again (run/console.md); null: unless celeriac_hide_arguments is set.',
  ),
  celeriac_failed_max_age: row(count(1), WEEK, 'How long a failed task is kept.', { unit: 'seconds' }),
  celeriac_failed_max_tasks: row(count(1), 10_000, 'How many failed tasks are kept.'),
  celeriac_failed_max_bytes: row(count(1024), 16_777_216, 'The size of all kept failures.', { unit: 'bytes' }),
  celeriac_history_max_age: row(count(1), WEEK, 'How long a manager keeps the events of tasks.', { unit: 'seconds' }),
  celeriac_history_max_tasks: row(count(1), 100_000, 'For how many ended tasks a manager keeps the events.'),
  celeriac_history_max_bytes: row(
    count(),
    33_554_432,
    "The size of all recorded events, and at most a tenth of Redis' maxmemory; 0: this manager records none.",
    { unit: 'bytes' },
  ),
} as const;
