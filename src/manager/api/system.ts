/**
 * Provides the API with information about workers, queues and registered tasks. Replies from workers are shared between
 * concurrent requests and cached briefly.
 */
import { brokerSettings } from '../../broker/base/settings.ts';
import { Places } from '../../broker/places/places.ts';
import type { Celeriac } from '../../app/app.ts';
import type { FleetPorts } from '../../operations/base/fleet.ts';
import { fleetPortsOf } from '../../operations/health/reading/ports.ts';
import { listWaiting, type WaitingPage, type WaitingQuery } from '../../operations/waiting/waiting-list.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { BoundQueues } from './bound-queues.ts';
import { Workers } from './workers.ts';

export interface QueueState {
  readonly name: string;
  readonly waiting: number;
  readonly scheduled: number;
}

export class System {
  readonly #app: Celeriac;
  readonly #places: Places;
  readonly workers: Workers;
  readonly #bound: BoundQueues;
  readonly #configured: ReadonlySet<string>;

  constructor(app: Celeriac, broker: RedisPort) {
    this.#app = app;
    this.#places = new Places(broker, brokerSettings(app.config, 'read'));
    this.workers = new Workers(app, broker);
    this.#configured = new Set(
      app.queues.select({ nodename: '' }).flatMap(({ name, alias }) => (alias === undefined ? [name] : [name, alias])),
    );
    this.#bound = new BoundQueues(broker, app.config);
  }

  /**
   * True if the queue is configured or a worker consumes it. A queue that has only received messages does not count.
   */
  async isQueue(name: string): Promise<boolean> {
    if (this.#configured.has(name) || (await this.workers.queues()).has(name)) return true;
    // The check above uses cached `inspect` replies, which lack a worker that has just started. Each celeriac worker
    // also lists its queues in Redis when it starts, so check those too.
    return (await this.#memberQueues()).includes(name);
  }

  /** Returns the names of the tasks registered in this app or on any worker, except Celery's built-in tasks. */
  async tasks(): Promise<readonly string[]> {
    const names = new Set([...this.#app.registry.names(), ...(await this.workers.tasks())]);
    return [...names].filter((name) => name !== '' && !name.startsWith('celery.')).sort();
  }

  /**
   * Returns the message counts of all configured queues, all queues consumed by a celeriac or Python worker, and any
   * other queue that is not empty.
   */
  async queues(): Promise<QueueState[]> {
    const [members, consumed, bound] = await Promise.all([
      this.#memberQueues(),
      // Ask the workers which queues they consume. If that broadcast times out or a reply is malformed, continue with
      // the queues known from the other sources.
      this.workers.cachedQueues().catch(() => []),
      // Find further queues by scanning Redis for kombu's binding keys. Continue without them if that fails, because
      // the Redis user may not be allowed to run SCAN.
      this.#bound.names().catch(() => []),
    ]);
    const served = new Set([
      ...this.#app.queues.select({ nodename: '' }).map(({ name }) => name),
      ...members,
      ...consumed,
    ]);
    const counted = await this.#count([...new Set([...served, ...bound])].sort());
    return counted.filter(({ name, waiting, scheduled }) => served.has(name) || waiting + scheduled > 0);
  }

  /** Returns the ports for a view that is polled. Its scans share one budget, so it may see a new queue late. */
  fleetPorts(): FleetPorts {
    return { ...fleetPortsOf(this.#app), boundQueues: () => this.#bound.freshNames() };
  }

  /** Lists waiting tasks within the budget for scans. A search is exempt, because it must find a misrouted task. */
  async waiting(query: WaitingQuery): Promise<WaitingPage & { readonly mayMissNewQueues: boolean }> {
    const app = this.#app;
    if ((query.queue ?? query.search ?? query.name ?? query.problem) !== undefined)
      return { ...(await app.control.listWaiting(query)), mayMissNewQueues: false };
    const ports = {
      ...this.fleetPorts(),
      queueNames: app.queues.select({ nodename: '' }).map(({ name }) => name),
      tasks: app.registry,
      backend: () => app.backend(),
      past: () => app.history.past(),
    };
    return { ...(await listWaiting(ports, query)), mayMissNewQueues: this.#bound.mayBeStale };
  }

  async #count(queues: readonly string[]): Promise<QueueState[]> {
    const counts = await this.#places.count(queues);
    return [...counts].map(([name, { queued, limited, parked }]) => ({
      name,
      scheduled: parked,
      waiting: queued + limited,
    }));
  }

  /** Returns the queues that celeriac workers currently consume. Each worker registers its queues in Redis. */
  async #memberQueues(): Promise<readonly string[]> {
    return (await this.#places.members()).flatMap(({ queues }) => queues);
  }
}
