/**
 * Creates the worker's event dispatcher from its options and settings. Counterpart: worker/consumer/events.py, 5.6.3.
 */
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { CoreApp } from '../../client/app.ts';
import { EventDispatcher } from '../../events/dispatcher.ts';
import { EventPublisher } from '../../events/publisher.ts';
import type { RedisPort } from '../../redis/base/port.ts';

export interface EventOptions {
  readonly nodename: string;
  readonly withoutHeartbeat?: boolean;
  readonly withoutGossip?: boolean;
}

export interface EventPorts {
  readonly app: CoreApp;
  readonly redis: RedisPort;
  readonly broker: BrokerSettings;
  readonly options: EventOptions;
}

/** Creates the dispatcher. Without `-E`, only worker events are sent until remote control enables task events. */
export function openEvents({ app, redis, broker, options }: EventPorts): EventDispatcher {
  const { nodename, withoutHeartbeat = false, withoutGossip = false } = options;
  const { eventExchange, eventSerializer, workerSendTaskEvents } = app.config;
  return new EventDispatcher({
    sink: new EventPublisher({
      redis,
      channels: broker.fanout,
      exchange: eventExchange,
      serializer: eventSerializer,
      hostname: nodename,
      logger: app.logger,
    }),
    hostname: nodename,
    clock: app.clock,
    isEnabled: workerSendTaskEvents || !withoutGossip || !withoutHeartbeat,
    groups: workerSendTaskEvents ? null : ['worker'],
    buffered: ['task'],
  });
}
