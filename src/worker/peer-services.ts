/**
 * Starts and stops the services that communicate with other workers and monitors, in the required order. Counterparts:
 * the bootsteps Events, Mingle, Heart, Gossip and Control in celery/worker/consumer, 5.6.3.
 *
 * - `prepare` loads revokes from Redis and runs mingle. It runs before the first message, so that no revoked task
 *   starts.
 * - `start` starts gossip and the pidbox, and sends `worker-online`.
 * - `stopListening` stops the pidbox and gossip. It runs after the last task, so tasks can be inspected and terminated
 *   until then.
 * - `leave` sends `worker-offline` as the last event.
 */
import { Askers } from '../broker/control/requesters.ts';
import { Chores } from '../broker/background-runner.ts';
import { revokedStore } from '../broker/control/revoked-store.ts';
import { sweepReplyQueues } from '../broker/control/reply-queue.ts';
import { NeighbourMemory } from '../broker/control/neighbour-memory.ts';
import type { Backend } from '../backend/backend.ts';
import type { EventDispatcher } from '../events/dispatcher.ts';
import type { WireSignature } from '../protocol/task-message.ts';
import { untiring } from '../redis/base/options.ts';
import type { SubscriberPort } from '../redis/base/port.ts';
import { openSubscriber } from '../redis/connection/subscriber.ts';
import { Census } from './peers/task-discovery.ts';
import { Gossip } from './peers/gossip.ts';
import { Heart } from './peers/heart.ts';
import { mingle } from './peers/mingle.ts';
import type { Pidbox } from '../client/control/pidbox.ts';
import { openRemoteControl, type RemoteControlOptions } from './control/remote-control.ts';
import { ask } from './peers/broadcast-request.ts';
import { OtherTasks } from './peers/foreign-tasks.ts';
import { Revokes } from './peers/revokes.ts';

export interface ClusterFlags {
  /** Disables heartbeat events. @defaultValue false */
  readonly withoutHeartbeat?: boolean;
  /** Disables gossip, so the worker does not track other workers or take part in elections. @defaultValue false */
  readonly withoutGossip?: boolean;
  /**
   * Disables mingle, so the worker does not sync its clock and revoked IDs with other workers at startup. @defaultValue
   * false
   */
  readonly withoutMingle?: boolean;
  /** Seconds between heartbeat events. @defaultValue 2 */
  readonly heartbeatIntervalSeconds?: number;
}

export interface ClusterOptions extends Omit<RemoteControlOptions, 'subscriber' | 'revokes' | 'election' | 'askers'> {
  readonly backend: Backend;
  readonly events: EventDispatcher;
  readonly flags: ClusterFlags;
  readonly beforeHeartbeat: () => void;
  readonly endRevoked: (names: readonly string[]) => void;
  readonly onRevoked: (ids: readonly string[]) => Promise<void>;
}

/** Default heartbeat interval. Celery: Heart in worker/heartbeat.py. */
export const HEARTBEAT_SECONDS = 2;
/** Interval for removing the reply queue bindings of remote control clients that are gone. */
const SWEEP_SECONDS = 15;

export class Cluster {
  /** Handles tasks that are not registered here but that other workers on the same queues run. */
  readonly otherTasks: OtherTasks;
  readonly #options: ClusterOptions;
  readonly #census: Census;
  readonly #revokes: Revokes;
  readonly #heart: Heart | undefined;
  readonly #gossip: Gossip | undefined;
  readonly #pidbox: Pidbox | undefined;
  readonly #askers: Askers;
  readonly #subscriber: SubscriberPort | undefined;
  readonly #ending = new AbortController();
  readonly #regular: Chores;
  #chores: Promise<unknown> = Promise.resolve();

  constructor(options: ClusterOptions) {
    this.#options = options;
    const { app, nodename, broker, channel, state, events, flags, accept, maxBodyBytes } = options;
    const { config, logger, clock } = app;
    const { keys, fanout: channels } = broker;
    this.#regular = new Chores({ redis: options.channel.redis, keys, logger, signal: this.#ending.signal });
    this.#revokes = new Revokes({
      state,
      backend: options.backend,
      store: revokedStore(config, channel.redis, keys),
      logger,
      endMessages: options.endRevoked,
      onRevoked: options.onRevoked,
    });
    this.#askers = new Askers(channel.redis, keys);
    const memorySeconds = config.celeriacNeighbourMemory;
    const asking = { nodename, config, broker, redis: channel.redis, clock, accept, maxBodyBytes, logger };
    const memory = new NeighbourMemory(channel.redis, keys, memorySeconds);
    const shared = { channel, memory, memorySeconds, signal: this.#ending.signal };
    this.#census = new Census({ ...shared, nodename, ask: (method, args) => ask(asking, method, args) });
    this.otherTasks = new OtherTasks({ ...shared, census: this.#census, logger });
    if (flags.withoutHeartbeat !== true) {
      this.#heart = new Heart({
        events,
        intervalSeconds: flags.heartbeatIntervalSeconds ?? HEARTBEAT_SECONDS,
        ...(flags.heartbeatIntervalSeconds === undefined ? { others: () => this.#gossip?.peers.size ?? 0 } : {}),
        state,
        beforeSending: options.beforeHeartbeat,
      });
    }
    const hasGossip = flags.withoutGossip !== true;
    if (!hasGossip && !config.workerEnableRemoteControl) return;
    const subscriber = openSubscriber(broker.target, untiring(broker.connection));
    this.#subscriber = subscriber;
    if (hasGossip) {
      this.#gossip = new Gossip({
        ...{ nodename, config, channels, subscriber, clock, events, accept, maxBodyBytes, logger },
        joined: () => {
          this.otherTasks.joined();
          return this.#census.joined();
        },
        left: (name) => this.#census.left(name),
        handlers: { task: (action) => app.signature(action as WireSignature).applyAsync() },
      });
    }
    if (config.workerEnableRemoteControl) {
      this.#pidbox = openRemoteControl({
        ...options,
        subscriber,
        revokes: this.#revokes,
        askers: this.#askers,
        election: (id, topic, action) => this.#gossip?.election(id, topic, action),
      });
    }
  }

  /** Whether this is the only known worker on its queues. */
  get isAlone(): boolean {
    return this.#census.isAlone;
  }

  /** Loads revoked IDs and runs mingle. Never rejects, because the worker can run without these steps. */
  async prepare(): Promise<void> {
    const { app, flags, channel, state, ...rest } = this.#options;
    await this.#revokes.load();
    if (flags.withoutMingle === true) return;
    await mingle({
      ...rest,
      ...{ config: app.config, clock: app.clock, logger: app.logger, redis: channel.redis, revoked: state.revoked },
      learn: (revoked) => this.#revokes.learn(revoked),
    });
  }

  async start(): Promise<void> {
    await this.#connect();
    await this.#gossip?.start();
    await this.#pidbox?.start();
    this.#heart?.start();
    this.#chores = Promise.all([this.#sweepRegularly(), this.#learnRegularly()]);
  }

  /** Stops listening for remote control commands and events. Idempotent. */
  async quiet(): Promise<void> {
    this.#ending.abort();
    this.#gossip?.stop();
    await this.#pidbox?.stop();
    await this.#subscriber?.close();
    await this.#chores;
    await this.#regular.once('Leaving the queues', () => this.#census.left(this.#options.nodename));
  }

  /** Sends `worker-offline`. This must be the last event, or monitors would consider the worker alive again. */
  async leave(): Promise<void> {
    this.#heart?.stop();
    await this.#options.events.idle();
  }

  /** Stops gossip and background tasks and closes the subscriber connection immediately, without cleanup. */
  destroy(): void {
    this.#ending.abort();
    this.#gossip?.stop();
    this.#subscriber?.destroy();
  }

  async #connect(): Promise<void> {
    const { app, channel } = this.#options;
    let isTold = false;
    this.#subscriber?.on('retrying', (_delayMs, _attempt, error) => {
      // Log only if the main broker connection is up. A full outage is already logged by that connection.
      if (isTold || !channel.redis.isReady) return;
      app.logger.error(
        `The worker is not ready: Redis accepts some of its connections, but not the one for remote control: ${error?.message ?? 'the server closes it'}`,
      );
      isTold = true;
    });
    await this.#subscriber?.connect();
    isTold = true;
  }

  #learnRegularly(): Promise<void> {
    const seconds = this.#options.app.config.celeriacNeighbourMemory / 3;
    return this.#regular.regularly('Discovering other workers', seconds, () => this.#census.keep());
  }

  #sweepRegularly(): Promise<void> {
    const { app, broker, channel } = this.#options;
    const { keys } = broker;
    return this.#regular.regularly('Sweep of reply queues', SWEEP_SECONDS, async () => {
      await sweepReplyQueues(channel.redis, keys, `reply.${app.config.controlExchange}.pidbox`);
      await this.#askers.sweep();
    });
  }
}
