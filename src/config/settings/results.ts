/** Settings for task results and the result backend. */

import {
  amount,
  anything,
  choice,
  count,
  credentials,
  dict,
  amountOrInfinity,
  flag,
  name,
  nullable,
  serializer,
  ssl,
  text,
  integer,
  zone,
} from '../kinds.ts';
import { EMPTY_DICT, INERT, optional, row, SECONDS } from '../row.ts';
import { TRANSPORT_OPTIONS } from './broker.ts';

export const RESULTS = {
  result_backend: optional(
    text,
    'Where results are stored: a Redis URL, django-db, django-cache or db+URL; null or "disabled": results are not stored. If it is not set, REDIS_BACKEND_URL or REDIS_HOST applies, or else the Redis of the broker if no broker URL is set either (run/configuration.md).',
    {
      flag: '--result-backend',
    },
  ),
  result_backend_transport_options: row(
    dict,
    EMPTY_DICT,
    'Options for the result backend: global_keyprefix, master_name, sentinel_kwargs, result_chord_ordered, retry_policy ...',
    // The known options include those of `broker_transport_options`. Python projects often assign the same dict to both
    // settings, and its broker options would otherwise cause warnings about unknown options here.
    {
      options: {
        ...TRANSPORT_OPTIONS,
        retry_policy: null,
        result_chord_ordered: flag,
        additional_connection_errors: null,
      },
    },
  ),
  result_expires: row(nullable(amount), 86_400, 'How long results are kept; null or 0: forever.', SECONDS),
  result_chord_expires: optional(
    amount,
    'How long the counters of a chord are kept in Redis; null: same as result_expires, 0: forever.',
    SECONDS,
  ),
  result_failure_expires: optional(
    amount,
    'How long results of failed tasks are kept; null: same as result_expires, 0: forever. It has no effect in a database.',
    SECONDS,
  ),
  result_extended: row(flag, false, 'Also store the name, arguments, worker, retries and queue of a task.'),
  result_serializer: row(serializer, 'json', 'Serializer for results.'),
  result_compression: optional(
    name,
    'Compression of results: gzip, zlib, brotli or zstd; null: none. Python needs Celery 5.7 to read them. It has no effect in a database or with django-cache.',
  ),
  celeriac_django_database_url: optional(
    text,
    'Database URL for the django-db backend: postgres://..., mysql://... or sqlite:////PATH.',
  ),
  celeriac_django_database_timezone: optional(
    zone,
    'Time zone in which Django writes times to MySQL or SQLite (`connection.timezone_name`); null: UTC.',
  ),
  celeriac_django_cache_url: optional(
    text,
    'Redis URL for the django-cache backend, with the key_prefix and version of the cache as query parameters.',
  ),
  database_url: optional(text, 'Database URL, used if result_backend is just "database".'),
  database_table_names: optional(dict, 'Table names for the db+... backend: task, group.'),
  database_table_schemas: optional(dict, 'Table schemas for the db+... backend: task, group.'),
  celeriac_database_result_format: optional(
    choice('pickle', 'serializer'),
    'Format of db+... results: pickle (Celery 5.6 and 5.7 read it) or serializer (result_serializer; needs 5.7); null: as the latest stored results.',
  ),
  result_persistent: optional(flag, 'AMQP results.', INERT),
  result_exchange: row(text, 'celeryresults', 'AMQP results.', INERT),
  result_exchange_type: row(text, 'direct', 'AMQP results.', INERT),
  result_cache_max: row(
    nullable(integer),
    -1,
    'How many successful results a client keeps in memory after it has read them; 0 or null: all, -1: none.',
  ),
  result_chord_retry_interval: row(amount, 1, 'Interval between checks of whether a chord is complete.', SECONDS),
  result_chord_join_timeout: row(amount, 3, 'Timeout for reading the results of a chord.', SECONDS),
  result_backend_always_retry: row(
    flag,
    false,
    'While the result backend is unavailable, workers and clients retry up to result_backend_max_retries times. If false, a worker retries forever and a client 20 times, or as often as retry_policy in result_backend_transport_options says.',
  ),
  result_backend_max_retries: row(
    amountOrInfinity,
    Infinity,
    'Maximum number of retries with result_backend_always_retry.',
  ),
  result_backend_base_sleep_between_retries_ms: row(
    amount,
    10,
    'Delay before the first retry of a result backend operation.',
    {
      unit: 'milliseconds',
    },
  ),
  result_backend_max_sleep_between_retries_ms: row(
    amount,
    10_000,
    'Maximum delay between retries of a result backend operation.',
    {
      unit: 'milliseconds',
    },
  ),
  redis_host: optional(text, 'Redis host, used if result_backend is just "redis".'),
  redis_port: optional(count(1), 'Port of redis_host.'),
  redis_db: optional(count(), 'Database of the result backend, if its URL has none.'),
  redis_username: optional(text, 'User of the result backend, if its URL has none.'),
  redis_password: optional(text, 'Password of the result backend, if its URL has none.'),
  redis_backend_use_ssl: optional(
    ssl,
    'TLS for the result backend, in the format of broker_use_ssl. Requires a rediss:// URL.',
  ),
  redis_max_connections: optional(
    count(1),
    'Size of the connection pool of the result backend. celeriac shares a single connection.',
    INERT,
  ),
  redis_socket_timeout: row(
    nullable(amount),
    120,
    'How long a Redis command may wait for its reply; 0: no limit, null: 60.',
    SECONDS,
  ),
  redis_socket_connect_timeout: optional(amount, 'Timeout for one connection attempt; null: 4.', SECONDS),
  redis_retry_on_timeout: row(flag, false, 'celeriac always resends commands after reconnecting.', INERT),
  redis_socket_keepalive: row(flag, false, 'TCP keep-alive is always on.', INERT),
  redis_backend_health_check_interval: optional(
    amount,
    'Send PING after this much idle time; 0: never, null: 25.',
    SECONDS,
  ),
  result_backend_thread_safe: row(
    flag,
    false,
    'Share one backend among threads. celeriac always uses one connection per process.',
    INERT,
  ),
  redis_backend_credential_provider: optional(
    anything,
    'A Python class. Use celeriac_backend_credentials instead.',
    INERT,
  ),
  celeriac_backend_credentials: optional(
    credentials,
    'Rotating credentials for the result backend, like celeriac_broker_credentials.',
  ),
  redis_client_name: optional(text, 'Name of the connections to the result backend, as CLIENT LIST shows it.'),
} as const;
