/** Settings for the broker and its connections. */

import { amount, choice, count, credentials, dict, flag, name, nullable, ssl, text, urls, integers } from '../kinds.ts';
import { EMPTY_DICT, INERT, INERT_SECONDS, optional, row, SECONDS, type OptionKinds } from '../row.ts';

const UNREAD = null;

/** The options that kombu's Redis transport accepts, as of 5.7.0. */
export const TRANSPORT_OPTIONS: OptionKinds = {
  visibility_timeout: amount,
  global_keyprefix: text,
  priority_steps: integers,
  queue_order_strategy: name,
  deadletter_queue: name,
  sep: text,
  unacked_key: text,
  unacked_index_key: text,
  unacked_mutex_key: text,
  unacked_mutex_expire: amount,
  unacked_restore_limit: amount,
  unacked_restore_interval: amount,
  unacked_restore_throttle: amount,
  ack_emulation: UNREAD,
  body_encoding: UNREAD,
  polling_interval: UNREAD,
  fanout_prefix: UNREAD,
  fanout_patterns: flag,
  master_name: name,
  min_other_sentinels: count(),
  sentinel_kwargs: UNREAD,
  sentinel_fanout_compat: UNREAD,
  client_name: text,
  max_connections: UNREAD,
  health_check_interval: amount,
  reauth_check_interval: amount,
  socket_timeout: amount,
  socket_connect_timeout: amount,
  socket_keepalive: UNREAD,
  socket_keepalive_options: UNREAD,
  retry_on_timeout: UNREAD,
  max_retries: UNREAD,
  interval_start: UNREAD,
  interval_step: UNREAD,
  interval_max: UNREAD,
  connect_retries_timeout: UNREAD,
  errback: UNREAD,
  callback: UNREAD,
};

export const BROKER = {
  broker_url: row(
    urls,
    'redis://localhost:6379/0',
    "URL of the broker. If there are several, they are tried in turn. If it is not set, REDIS_URL or REDIS_HOST applies before the default (run/configuration.md). Celery's default is amqp.",
    { flag: '-b, --broker' },
  ),
  broker_read_url: optional(urls, 'Broker to consume from; null: broker_url.'),
  broker_write_url: optional(urls, 'Broker to send to; null: broker_url.'),
  broker_transport_options: row(
    dict,
    EMPTY_DICT,
    "Options of kombu's Redis transport: visibility_timeout, global_keyprefix, priority_steps ...",
    { options: TRANSPORT_OPTIONS },
  ),
  broker_connection_timeout: row(amount, 4, 'Timeout for one connection attempt.', SECONDS),
  broker_connection_retry: row(flag, true, 'Reconnect after the connection was lost.'),
  broker_connection_retry_on_startup: optional(
    flag,
    'Retry if the first connection fails; null: same as broker_connection_retry.',
  ),
  broker_connection_max_retries: row(
    nullable(count()),
    100,
    'Maximum number of consecutive retries to connect before the worker gives up; null or 0: no limit.',
  ),
  broker_channel_error_retry: row(
    flag,
    false,
    'Restart the consumer after a channel error. celeriac always continues after a Redis error (run/outages.md).',
    INERT,
  ),
  broker_failover_strategy: optional(
    choice('round-robin', 'shuffle'),
    'How to choose the next of several broker URLs; null: round-robin.',
  ),
  broker_pool_limit: row(
    nullable(count()),
    10,
    'Size of the broker connection pool. celeriac shares a single connection.',
    INERT,
  ),
  broker_pool_acquire_timeout: optional(amount, 'How long to wait for a connection from the pool.', INERT_SECONDS),
  broker_heartbeat: row(nullable(amount), 120, 'AMQP heartbeats.', INERT),
  broker_heartbeat_checkrate: row(amount, 3, 'AMQP heartbeats.', INERT),
  broker_login_method: optional(text, 'AMQP login.', INERT),
  broker_native_delayed_delivery_queue_type: row(text, 'quorum', 'AMQP delayed delivery.', INERT),
  broker_use_ssl: row(
    ssl,
    false,
    'TLS for the broker: a dict with ssl_ca_certs, ssl_certfile, ssl_keyfile, ssl_cert_reqs; true: trust the certificate authorities of the system.',
  ),
  celeriac_broker_credentials: optional(
    credentials,
    'Rotating credentials for the broker, used instead of the password in its URL (run/redis.md).',
  ),
  celeriac_wait_for_replicas: row(
    count(),
    0,
    'Number of Redis replicas that must confirm a write before a task counts as sent or a result as stored (run/redis.md).',
  ),
  celeriac_wait_for_replicas_timeout: row(
    amount,
    5,
    'How long a client waits for the replicas of celeriac_wait_for_replicas.',
    SECONDS,
  ),
} as const;
