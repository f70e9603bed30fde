/** Settings for task history: the failed tasks that workers store, and the events that the job manager records. */

import { count, flag, strings } from '../kinds.ts';
import { BYTES, optional, row, SECONDS } from '../row.ts';

const WEEK = 604_800;

export const HISTORY = {
  celeriac_keep_failed: optional(
    flag,
    'Store the message of each failed task, so that it can be run again (run/console.md); null: enabled unless celeriac_hide_arguments is set.',
  ),
  celeriac_failed_max_age: row(count(1), WEEK, 'How long a failed task is kept.', SECONDS),
  celeriac_failed_max_tasks: row(count(1), 10_000, 'Maximum number of failed tasks to keep.'),
  celeriac_failed_max_bytes: row(count(1024), 16_777_216, 'Maximum total size of the stored failed tasks.', BYTES),
  celeriac_history_max_age: row(count(1), WEEK, 'How long the job manager keeps task events.', SECONDS),
  celeriac_history_max_tasks: row(
    count(1),
    100_000,
    'Maximum number of finished tasks whose events the job manager keeps.',
  ),
  celeriac_history_max_bytes: row(
    count(),
    33_554_432,
    'Maximum total size of the recorded events, capped at a tenth of maxmemory in Redis; 0: this manager records no events.',
    BYTES,
  ),
  celeriac_secret_names: row(
    strings,
    [],
    'More names of arguments, fields and headers whose values logs, errors, the history, the console, `report` and `inspect conf` mask. A name matches as whole words in any spelling: iban also masks customer_iban and customerIBAN.',
  ),
} as const;
