/** General settings that apply to the whole app. */

import { flag, serializers, strings, zone } from '../kinds.ts';
import { optional, row } from '../row.ts';

export const GENERAL = {
  accept_content: row(
    serializers,
    ['json'],
    'Content types that a worker accepts in tasks, control messages and events.',
  ),
  result_accept_content: optional(serializers, 'Content types accepted in results; null: same as accept_content.'),
  enable_utc: row(flag, true, 'Use UTC if `timezone` is null; false: use the system time zone.'),
  timezone: optional(zone, 'Time zone of schedules and of the `date_done` of results; null: see enable_utc.'),
  imports: row(strings, [], 'Modules with tasks that a worker loads when it starts.'),
  include: row(strings, [], 'Additional modules to load at startup.', { flag: 'worker -I, --include (adds)' }),
} as const;
