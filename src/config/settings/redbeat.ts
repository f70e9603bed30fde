/** Settings for redbeat, the scheduler that stores its entries in Redis. */

import { amount, dict, nullable, ssl, text, urls } from '../kinds.ts';
import { INERT, optional, row, SECONDS } from '../row.ts';

export const REDBEAT = {
  redbeat_redis_url: optional(urls, 'URL of the Redis that stores the redbeat entries; null: the broker.'),
  redbeat_redis_use_ssl: optional(
    ssl,
    'TLS for redbeat_redis_url, in the format of broker_use_ssl; null: same as broker_use_ssl. Requires a rediss:// URL.',
  ),
  redbeat_redis_options: optional(
    dict,
    'Options of redis-py. Use the URL instead, also for Sentinel: `sentinel://host:26379`.',
    INERT,
  ),
  redbeat_key_prefix: row(text, 'redbeat:', "Prefix of redbeat's keys."),
  redbeat_lock_key: row(
    nullable(text),
    ':lock',
    'Key of the leader lock, appended to the prefix. Only the beat that owns the lock sends tasks; null: no lock.',
  ),
  redbeat_lock_timeout: optional(
    amount,
    'How long the lock lasts if beat stops renewing it; null or 0: five times the maximum sleep between checks of the schedule.',
    SECONDS,
  ),
} as const;
