/** Settings for task results and the result backend. */

import {
  amount,
  anything,
  count,
  credentials,
  dict,
  endless,
  flag,
  name,
  nullable,
  serializer,
  ssl,
  text,
  whole,
} from '../kinds.ts';
import { SECONDS, INERT, NOTHING, row } from '../row.ts';
import { TRANSPORT_OPTIONS } from './broker.ts';

export const RESULTS = {
  result_backend: row(
    nullable(text),
    null,
    'Where results are kept: the URL of a Redis, django-db, django-cache or db+URL; null or "disabled": nowhere.',
    {
      flag: '--result-backend',
    },
  ),
  result_backend_transport_options: row(
    dict,
    NOTHING,
    'global_keyprefix, master_name, sentinel_kwargs, result_chord_ordered, retry_policy ...',
    // Accept the broker's transport options too, because Python projects often use one dict for both settings.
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
  result_chord_expires: row(
    nullable(amount),
    null,
    'How long the counters of a chord are kept; null: as result_expires, 0: forever.',
    SECONDS,
  ),
  result_failure_expires: row(
    nullable(amount),
    null,
    'How long results of failed tasks are kept; null: as result_expires, 0: forever.',
    SECONDS,
  ),
  result_extended: row(flag, false, 'Also store the name, arguments, worker, retries and queue of a task.'),
  result_serializer: row(serializer, 'json', 'How results are serialised.'),
  result_compression: row(nullable(name), null, 'Compression of results: gzip, zlib, brotli or zstd; null: none.'),
  celeriac_django_database_url: row(
    nullable(text),
    null,
    'The database of django-db: postgres://..., mysql://... or sqlite:////PATH.',
  ),
  celeriac_django_cache_url: row(
    nullable(text),
    null,
    'The Redis of django-cache, with key_prefix and version of the cache in its query.',
  ),
  database_url: row(nullable(text), null, 'Database of the result backend "database", which has no URL.'),
  database_table_names: row(nullable(dict), null, 'Names of the tables of db+...: task, group.'),
  database_table_schemas: row(nullable(dict), null, 'Schemas of these tables: task, group.'),
  result_persistent: row(nullable(flag), null, 'AMQP results.', INERT),
  result_exchange: row(text, 'celeryresults', 'AMQP results.', INERT),
  result_exchange_type: row(text, 'direct', 'AMQP results.', INERT),
  result_cache_max: row(
    nullable(whole),
    -1,
    'How many results a client keeps in memory after it has read them; 0 or null: all, -1: none.',
  ),
  result_chord_retry_interval: row(amount, 1, 'Pause between two checks whether a chord is complete.', SECONDS),
  result_chord_join_timeout: row(amount, 3, 'How long reading the results of a chord may take.', SECONDS),
  result_backend_always_retry: row(
    flag,
    false,
    'While the result backend is away, workers and clients retry as often as result_backend_max_retries says. Without it, a worker retries for ever and a client 20 times.',
  ),
  result_backend_max_retries: row(endless, Infinity, 'How often to try.'),
  result_backend_base_sleep_between_retries_ms: row(amount, 10, 'Pause before the second attempt.', {
    unit: 'milliseconds',
  }),
  result_backend_max_sleep_between_retries_ms: row(amount, 10_000, 'Longest pause between two attempts.', {
    unit: 'milliseconds',
  }),
  redis_host: row(nullable(text), null, 'Server of the result backend "redis", which has no URL.'),
  redis_port: row(nullable(count(1)), null, 'Port of this server.'),
  redis_db: row(nullable(count()), null, 'Database of the result backend, if its URL has none.'),
  redis_username: row(nullable(text), null, 'User of the result backend, if its URL has none.'),
  redis_password: row(nullable(text), null, 'Password of the result backend, if its URL has none.'),
  redis_backend_use_ssl: row(
    nullable(ssl),
    null,
    'TLS to the result backend, as broker_use_ssl. Needs a rediss:// URL.',
  ),
  redis_max_connections: row(
    nullable(count(1)),
    null,
    'Connections of the result backend. celeriac uses one for all.',
    INERT,
  ),
  redis_socket_timeout: row(nullable(amount), 120, 'How long a command may wait for its answer.', SECONDS),
  redis_socket_connect_timeout: row(
    nullable(amount),
    null,
    'How long one attempt to connect may take; null: 4.',
    SECONDS,
  ),
  redis_retry_on_timeout: row(flag, false, 'celeriac always repeats commands after a reconnect.', INERT),
  redis_socket_keepalive: row(flag, false, 'TCP keep-alive is always on.', INERT),
  redis_backend_health_check_interval: row(
    nullable(amount),
    null,
    'Send PING after this much idle time; null: 25.',
    SECONDS,
  ),
  result_backend_thread_safe: row(
    flag,
    false,
    'Threads share one backend. celeriac has one connection for each process anyway.',
    INERT,
  ),
  redis_backend_credential_provider: row(
    nullable(anything),
    null,
    'A class of Python. Set celeriac_backend_credentials.',
    INERT,
  ),
  celeriac_backend_credentials: row(
    nullable(credentials),
    null,
    'Credentials for the result backend that change, as celeriac_broker_credentials.',
  ),
  redis_client_name: row(
    nullable(text),
    null,
    'Name of the connections to the result backend, as CLIENT LIST shows it.',
  ),
} as const;
