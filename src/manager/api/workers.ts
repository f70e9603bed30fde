/**
 * Tracks the live workers, their registered tasks and their queues. A celeriac worker is live while it renews its
 * registration in Redis, and a Python worker while it sends heartbeats. Both signals continue while a worker is too
 * busy to reply to remote control. Tasks and queues are fetched with `inspect` and cached.
 */
import { mayBeAlive, readMembers } from '../../broker/places/members.ts';
import { backlogOwner } from '../../broker/base/keys.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../app/app.ts';
import { registeredNames } from '../../client/control/registered-names.ts';
import { intervalIn, maxSilenceMs } from '../../events/heartbeats.ts';
import type { EventHandler, EventReceiver } from '../../events/receiver.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { PACES } from '../command-budget.ts';
import { coalesce } from './coalesced-inspect.ts';
import { rejectAfter } from '../../util/async/with-timeout.ts';

/** Python's solo pool sends no heartbeat during a task, and nothing else shows it here. So any worker gets this long. */
const BUSY_MS = 60_000;
const REPLY_TIMEOUT_SECONDS = 0.8;
/**
 * Overall timeout of a broadcast to all workers. It is long because a broadcast takes ten Redis round trips, possibly
 * on a slow link.
 */
const BROADCAST_TIMEOUT_MS = 30_000;
/** Age at which the cached tasks and queues are refreshed the next time they are needed. */
const CACHE_MS = 10_000;

interface WorkerInfo {
  readonly tasks: ReadonlySet<string>;
  readonly queues: ReadonlySet<string>;
}

export class Workers {
  readonly #app: Celeriac;
  readonly #broker: RedisPort;
  #receiver: EventReceiver | undefined;
  /** The time at which each node's heartbeats are overdue, in Unix milliseconds. */
  readonly #overdueAt = new Map<string, number>();
  /** Registered tasks and consumed queues by node name. */
  readonly #infoByNode = new Map<string, WorkerInfo>();
  #refreshedAt = -Infinity;
  /** True if a worker has appeared or left since the last broadcast. */
  #hasChanged = false;
  #isStopping = false;
  /** Returns the node names of all live workers, including Python workers. */
  readonly names: () => Promise<readonly string[]>;
  readonly #refresh: () => Promise<void>;

  constructor(app: Celeriac, broker: RedisPort) {
    this.#app = app;
    this.#broker = broker;
    this.names = coalesce(() => this.#find());
    this.#refresh = coalesce(() => this.#inspect());
  }

  /**
   * Listens for worker heartbeats until `stop` is called.
   * @param observe - also receives each event
   */
  start(observe: EventHandler): void {
    const onEvent: EventHandler = (event) => {
      const { type, hostname, freq, local_received: at } = event;
      if (type !== 'worker-heartbeat' || !this.#overdueAt.has(hostname)) this.#hasChanged = true;
      // A worker that restarts under the same name may run new code. Forget its cached tasks and queues, so that they
      // are fetched again.
      if (type === 'worker-online' || type === 'worker-offline') this.#infoByNode.delete(hostname);
      if (type === 'worker-online' || type === 'worker-heartbeat')
        this.#overdueAt.set(hostname, at * 1000 + Math.max(BUSY_MS, maxSilenceMs(intervalIn(freq) ?? 0)));
      if (type === 'worker-offline') this.#overdueAt.delete(hostname);
      observe(event);
    };
    this.#receiver = this.#app.events.receiver({ '*': onEvent }, { routingKey: 'worker.#' });
    this.#receiver.start().catch((error: unknown) => {
      // If `stop` is called while the subscription is still being set up, the setup fails. That is expected, so log the
      // error only outside a shutdown.
      if (!this.#isStopping) this.#app.logger.warn('Cannot subscribe to worker heartbeats', { error });
    });
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#receiver?.stop();
  }

  /** Returns the names of the tasks that are registered on any worker. */
  async tasks(): Promise<readonly string[]> {
    await this.#refresh();
    return [...new Set([...this.#infoByNode.values()].flatMap(({ tasks }) => [...tasks]))];
  }

  /** Returns for each registered task the queues of the workers that have it. */
  async queuesByTask(): Promise<ReadonlyMap<string, readonly string[]>> {
    await this.#refresh();
    const found = new Map<string, string[]>();
    for (const { tasks, queues } of this.#infoByNode.values())
      for (const task of tasks) found.set(task, [...new Set([...(found.get(task) ?? []), ...queues])]);
    return found;
  }

  /** Returns the queues that any celeriac or Python worker consumes. */
  async queues(): Promise<ReadonlySet<string>> {
    await this.#refresh();
    return this.#knownQueues();
  }

  /**
   * Returns the queues that any worker consumes. If the cache has an `inspect` reply from every live worker, returns at
   * once and refreshes the cache in the background. Otherwise waits for the refresh.
   */
  async cachedQueues(): Promise<ReadonlySet<string>> {
    const pending = this.#refresh();
    pending.catch(() => undefined);
    const liveNodes = await this.#liveNodes();
    if (liveNodes.length === 0 || liveNodes.some((name) => !this.#infoByNode.has(name))) await pending;
    return this.#knownQueues();
  }

  /** Like `queues`, but rarely asks while the workers stay the same. If that fails, their last replies stand. */
  async scrapedQueues(): Promise<ReadonlySet<string>> {
    if (this.#hasChanged || performance.now() - this.#refreshedAt > PACES.workerSetup.minPauseMs)
      await this.#refresh().catch(() => undefined);
    return this.#knownQueues();
  }

  #knownQueues(): ReadonlySet<string> {
    return new Set([...this.#infoByNode.values()].flatMap(({ queues }) => [...queues]));
  }

  /**
   * Returns a warning if no live worker can run this task. Returns null if a worker has registered the task, or if some
   * worker has not replied and might have it.
   */
  async warningFor(task: string): Promise<string | null> {
    const isKnown = (): boolean => [...this.#infoByNode.values()].some(({ tasks }) => tasks.has(task));
    if (isKnown()) {
      if (performance.now() - this.#refreshedAt > CACHE_MS) this.#refresh().catch(() => undefined);
      return null;
    }
    await this.#refresh();
    if (isKnown()) return null;
    // No inspected worker has the task. Before warning, get the current list of live workers, bypassing the cache of
    // `names()`. If one of them has not replied to `inspect` yet, for example because it has just started, it might
    // have the task, so return no warning.
    const liveNodes = await this.#liveNodes();
    const alive = liveNodes.length > 0 ? liveNodes : await this.names();
    if (alive.length === 0) return `no worker is online to run ${task}`;
    if (alive.some((name) => !this.#infoByNode.has(name))) return null;
    const nearest = nearestName(task, await this.tasks());
    return `no running worker knows the task ${task}${nearest === null ? '' : `; did you mean ${nearest}?`}`;
  }

  async #liveNodes(): Promise<readonly string[]> {
    for (const [name, atMs] of this.#overdueAt) if (atMs < Date.now()) this.#overdueAt.delete(name);
    return [...new Set([...this.#overdueAt.keys(), ...(await this.#nodesWithLease())])].sort();
  }

  async #find(): Promise<readonly string[]> {
    const found = await this.#liveNodes();
    if (found.length > 0) return found;
    // No worker was found through heartbeats or through its registration in Redis. Broadcast a ping as a last resort.
    // It finds Python workers that run with `--without-heartbeat`, or that have sent no heartbeat since this manager
    // started.
    const replies = await rejectAfter(BROADCAST_TIMEOUT_MS, this.#app.control.ping({ timeout: REPLY_TIMEOUT_SECONDS }));
    return replies.flatMap((reply) => (isObjectNotArray(reply) ? Object.keys(reply) : [])).sort();
  }

  async #nodesWithLease(): Promise<readonly string[]> {
    const { keys } = brokerSettings(this.#app.config, 'read');
    return (await readMembers(this.#broker, keys)).filter(mayBeAlive).map(({ node }) => node);
  }

  async #inspect(): Promise<void> {
    this.#hasChanged = false;
    const inspect = this.#app.control.inspect({ timeout: REPLY_TIMEOUT_SECONDS });
    const pending = Promise.all([inspect.registered(), inspect.activeQueues()]);
    const [[registered, consumed], alive] = await Promise.all([
      rejectAfter(BROADCAST_TIMEOUT_MS, pending),
      this.names(),
    ]);
    for (const [node, list] of Object.entries(registered ?? {})) {
      if (!Array.isArray(list)) continue;
      const tasks = new Set(registeredNames(list));
      const names = consumed?.[node]?.map(({ name }) => name).filter((name) => backlogOwner(name) === null);
      this.#infoByNode.set(node, { tasks, queues: new Set(names ?? this.#infoByNode.get(node)?.queues) });
    }
    for (const node of this.#infoByNode.keys())
      if (!alive.includes(node) && registered?.[node] === undefined) this.#infoByNode.delete(node);
    this.#refreshedAt = performance.now();
  }
}
