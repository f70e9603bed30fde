/** Settings for events and remote control. */

import { amount, flag, name, nullable, serializer, text } from '../kinds.ts';
import { INERT, INERT_SECONDS, row } from '../row.ts';

export const EVENTS = {
  event_exchange: row(name, 'celeryev', 'Name of the exchange for events.'),
  event_queue_prefix: row(
    text,
    'celeryev',
    'Prefix for the queues of event receivers. celeriac does not use such queues.',
    INERT,
  ),
  event_serializer: row(serializer, 'json', 'Serializer for events.'),
  event_queue_ttl: row(nullable(amount), 5, 'How long an event stays in a receiver queue.', INERT_SECONDS),
  event_queue_expires: row(nullable(amount), 60, 'How long an unused receiver queue is kept.', INERT_SECONDS),
  event_queue_exclusive: row(flag, false, 'AMQP queue flag.', INERT),
  event_queue_durable: row(flag, false, 'AMQP queue flag.', INERT),
  control_exchange: row(
    name,
    'celery',
    'Name of the exchange for remote control. Workers and clients with different names do not see each other.',
  ),
  control_queue_ttl: row(nullable(amount), 300, 'How long a control message stays in its queue.', INERT_SECONDS),
  control_queue_expires: row(nullable(amount), 10, 'How long an unused reply queue is kept.', INERT_SECONDS),
  control_queue_exclusive: row(flag, false, 'AMQP queue flag.', INERT),
  control_queue_durable: row(flag, false, 'AMQP queue flag.', INERT),
} as const;
