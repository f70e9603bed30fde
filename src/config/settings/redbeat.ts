/** Settings for redbeat, the scheduler that stores its entries in Redis. */

import { amount, dict, nullable, ssl, text, urls } from '../kinds.ts';
import { SECONDS, INERT, row } from '../row.ts';

export const REDBEAT = {
  redbeat_redis_url: row(nullable(urls), null, 'Redis with the entries; null: the broker.'),
  redbeat_redis_use_ssl: row(
    nullable(ssl),
    null,
    'TLS to this Redis, as broker_use_ssl; null: as broker_use_ssl. Needs a rediss:// URL.',
  ),
  redbeat_redis_options: row(
    nullable(dict),
    null,
    'Options of redis-py. Use the URL instead, also for Sentinel: `sentinel://host:26379`.',
    INERT,
  ),
  redbeat_key_prefix: row(text, 'redbeat:', "Prefix of redbeat's keys."),
  redbeat_lock_key: row(
    nullable(text),
    ':lock',
    'Key of the lock, after the prefix. Only the beat with the lock sends; null: no lock.',
  ),
  redbeat_lock_timeout: row(
    nullable(amount),
    null,
    'How long a beat that has stopped keeps the lock; null or 0: five times the longest sleep.',
    SECONDS,
  ),
} as const;
