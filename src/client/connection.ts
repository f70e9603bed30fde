/** An app's broker connection, together with the publishers that use it. */
import { hostname } from 'node:os';
import { Leases } from '../broker/leases/leases.ts';
import { Bindings } from '../broker/routing/bindings.ts';
import { Producer } from '../broker/routing/producer.ts';
import { publishRetry } from '../broker/routing/publish-retry.ts';
import type { Queues } from '../broker/routing/queues.ts';
import { brokerSettings, type BrokerSettings } from '../broker/base/settings.ts';
import type { Config } from '../config/config.ts';
import { EventDispatcher } from '../events/dispatcher.ts';
import { EventPublisher } from '../events/publisher.ts';
import type { Logger } from '../log.ts';
import { anonNodename } from '../protocol/nodename.ts';
import { openRedis } from '../redis/connection/connection.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { waitingForReplicas } from '../redis/connection/replicas.ts';
import type { LamportClock } from '../util/values/lamport-clock.ts';
import { MARK_SECONDS, SendMarks } from '../broker/routing/send-marks.ts';
import type { RedisOptions } from '../redis/base/options.ts';
import { Credit, type WriteKind } from '../redis/memory/credit.ts';
import { withOverdraft } from '../redis/memory/overdraft.ts';

export interface ConnectionOptions {
  readonly config: Config;
  readonly queues: () => Queues;
  readonly clock: LamportClock;
  readonly logger: Logger;
  /** If true, sends wait indefinitely for an unreachable broker. Otherwise `task_publish_retry_policy` applies. */
  readonly retriesForever: boolean;
}

/** A client with at most this many retries gives up long before a short-lived send mark expires. */
const FEW_RETRIES = 10;

/** The broker connection and its publishers. It connects to Redis on the first command. */
export class Connection {
  readonly settings: BrokerSettings;
  readonly redis: RedisPort;
  readonly bindings: Bindings;
  readonly producer: Producer;
  /** The connection for writing messages, which waits for replicas if the settings ask for that. */
  readonly sends: RedisPort;
  /** Applies each write of messages once. */
  readonly marks: SendMarks;
  /** The features' own writers of messages, which `idle` waits for. */
  readonly writers: { idle(): Promise<void> }[] = [];
  readonly events: EventDispatcher;

  constructor({ config, queues, clock, logger, retriesForever }: ConnectionOptions) {
    this.settings = brokerSettings(config, 'write');
    const { target, connection, keys, fanout, prioritySteps, deadletterQueue } = this.settings;
    const retryOptions: RedisOptions = retriesForever ? {} : { ...publishRetry(config), holdsProcess: false };
    const port = openRedis(target, { ...connection, ...retryOptions });
    const portFor = (kind: WriteKind): RedisPort =>
      retriesForever ? withOverdraft(port, { credit: Credit.of(config), kind }) : port;
    const redis = portFor('state');
    this.redis = redis;
    // Watch for outages from the start, so that the first question about a worker takes them into account.
    Leases.of(redis, config.celeriacLeaseSeconds);
    this.bindings = new Bindings(redis, keys, queues().exchangeTypes, () => queues().all);
    this.sends = waitingForReplicas(portFor('message'), {
      replicas: config.celeriacWaitForReplicas,
      timeoutMs: config.celeriacWaitForReplicasTimeout * 1000,
      keepsWaiting: retriesForever,
    });
    const givesUpSoon = (retryOptions.maxRetries ?? Infinity) <= FEW_RETRIES;
    this.marks = new SendMarks(this.sends, keys, MARK_SECONDS[givesUpSoon ? 'short' : 'long']);
    this.producer = new Producer({
      redis: this.sends,
      marks: this.marks,
      keys,
      bindings: this.bindings,
      fanout,
      prioritySteps,
      deadletterQueue,
    });
    // Events sent on this connection, such as `task-sent`, use an anonymous node name, so that monitors do not
    // attribute them to a worker.
    const name = anonNodename(process.pid, hostname());
    const { eventExchange: exchange, eventSerializer: serializer } = config;
    const sink = new EventPublisher({ redis, channels: fanout, exchange, serializer, hostname: name, logger });
    this.events = new EventDispatcher({ sink, hostname: name, clock });
  }

  /** Resolves when all pending messages and events have been sent. */
  async idle(): Promise<void> {
    await this.producer.idle();
    for (const writer of this.writers) await writer.idle();
    await this.events.idle();
  }

  close(): Promise<void> {
    this.marks.discard();
    return this.redis.close();
  }
}
