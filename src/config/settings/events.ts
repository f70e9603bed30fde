/** Settings for events and remote control. */

import { amount, flag, name, nullable, serializer, text } from '../kinds.ts';
import { SECONDS, INERT, row } from '../row.ts';

export const EVENTS = {
  event_exchange: row(name, 'celeryev', 'Exchange of events.'),
  event_queue_prefix: row(text, 'celeryev', 'Prefix for queues of event receivers. celeriac needs none.', INERT),
  event_serializer: row(serializer, 'json', 'How events are serialised.'),
  event_queue_ttl: row(nullable(amount), 5, 'How long an event waits.', { ...SECONDS, ...INERT }),
  event_queue_expires: row(nullable(amount), 60, 'How long an unused receiver queue lives.', { ...SECONDS, ...INERT }),
  event_queue_exclusive: row(flag, false, 'AMQP queue flag.', INERT),
  event_queue_durable: row(flag, false, 'AMQP queue flag.', INERT),
  control_exchange: row(
    name,
    'celery',
    'Name for remote control. Workers and clients with different names do not see each other.',
  ),
  control_queue_ttl: row(nullable(amount), 300, 'How long a control message waits.', { ...SECONDS, ...INERT }),
  control_queue_expires: row(nullable(amount), 10, 'How long an unused reply queue lives.', { ...SECONDS, ...INERT }),
  control_queue_exclusive: row(flag, false, 'AMQP queue flag.', INERT),
  control_queue_durable: row(flag, false, 'AMQP queue flag.', INERT),
} as const;
