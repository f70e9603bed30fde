/** Creates channels on a real Redis for broker tests. The test sets the demand and receives the deliveries. */
import { randomUUID } from 'node:crypto';
import { startBrokerLoops } from '../../src/app/worker-loops.ts';
import type { ChannelOptions } from '../../src/broker/channel-options.ts';
import { Channel } from '../../src/broker/channel.ts';
import type { Delivery } from '../../src/broker/holding/delivery.ts';
import type { Demand } from '../../src/broker/fetching/demand.ts';
import { FanoutChannels } from '../../src/broker/base/fanout.ts';
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import { DEFAULT_PRIORITY_STEPS } from '../../src/broker/base/priorities.ts';
import { openRedis } from '../../src/redis/connection/connection.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { parseRedisTarget } from '../../src/redis/address/url.ts';
import { autoClose, onCleanup } from './cleanup.ts';
import { keepingLogger } from './quiet-logger.ts';
import { LoopBlockLimit } from '../../src/util/system/loop-block-limit.ts';

export interface TestChannel {
  readonly channel: Channel;
  readonly deliveries: Delivery[];
  readonly log: string[];
  demand: Demand;
}

interface Overrides extends Partial<ChannelOptions> {
  readonly recoveryIntervalSeconds?: number;
  readonly withoutMaintenance?: boolean;
}

export function testChannel(url: string, overrides: Overrides = {}): TestChannel {
  const { recoveryIntervalSeconds = 0.3, unackedRestoreIntervalSeconds = 100, withoutMaintenance = false } = overrides;
  class MaintainedChannel extends Channel {
    override async start(): Promise<void> {
      await super.start();
      if (!withoutMaintenance) startBrokerLoops(this, recoveryIntervalSeconds, unackedRestoreIntervalSeconds);
    }
  }
  const deliveries: Delivery[] = [];
  const log: string[] = [];
  const test = { deliveries, log, demand: { free: 10, room: 0, ahead: 0 } as Demand };
  const queues = overrides.queues ?? [
    { name: 'celery', exchange: 'celery', exchangeType: 'direct', routingKey: 'celery' },
  ];
  const channel = new MaintainedChannel({
    target: parseRedisTarget(url),
    connection: { backoff: { startMs: 10, stepMs: 10, maxMs: 100, jitter: 0 } },
    keys: new BrokerKeys(),
    fanout: new FanoutChannels({ database: parseRedisTarget(url).db }),
    deadletterQueue: undefined,
    unackedRestoreIntervalSeconds,
    logger: keepingLogger(log),
    nodename: 'celery@test',
    prioritySteps: DEFAULT_PRIORITY_STEPS,
    queueOrderStrategy: 'round_robin',
    // Longer than any stall. Otherwise, of two members in one process, the first to resume would declare the other
    // dead.
    leaseSeconds: 60,
    visibilityTimeoutSeconds: 3600,
    unackedMutexExpireSeconds: 300,
    unackedRestoreLimit: null,
    loopBlockLimit: new LoopBlockLimit({ defaultSeconds: 60 }),
    maxMessageBytes: 1_000_000,
    quarantineMaxLength: 1000,
    demand: () => ({
      ...test.demand,
      free: test.demand.free - deliveries.filter((delivery) => !delivery.isSettled).length,
    }),
    deliver: (batch) => deliveries.push(...batch),
    ...overrides,
    queues,
  });
  onCleanup(() => channel.destroy());
  return Object.assign(test, { channel });
}

/** Shuts a channel down as a stopping worker does. */
export async function stopChannel(channel: Channel): Promise<void> {
  await channel.stopTaking();
  await channel.leave();
}

export function testPort(url: string): RedisPort {
  return autoClose(openRedis(parseRedisTarget(url)));
}

/** Returns a message envelope in kombu's format, with optional overrides. */
export function envelope(overrides: Record<string, unknown> = {}, properties: Record<string, unknown> = {}): string {
  const id = randomUUID();
  return JSON.stringify({
    body: Buffer.from('[[2, 2], {}, {"callbacks": null, "errbacks": null, "chain": null, "chord": null}]').toString(
      'base64',
    ),
    'content-encoding': 'utf-8',
    'content-type': 'application/json',
    headers: { lang: 'py', task: 'tasks.add', id },
    properties: {
      correlation_id: id,
      reply_to: '',
      delivery_mode: 2,
      delivery_info: { exchange: '', routing_key: 'celery' },
      priority: 0,
      body_encoding: 'base64',
      delivery_tag: randomUUID(),
      ...properties,
    },
    ...overrides,
  });
}
