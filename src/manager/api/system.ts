/** What runs besides jobs: workers, queues, Redis. Answers of workers are asked for together and known for a moment. */
import { brokerSettings } from '../../broker/base/settings.ts';
import { Places } from '../../broker/places/places.ts';
import type { Celeriac } from '../../client/app.ts';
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

  /** Whether the settings have this queue, or a worker takes from it; that somebody has sent to it makes it none. */
  async isQueue(name: string): Promise<boolean> {
    if (this.#configured.has(name) || (await this.workers.queues()).has(name)) return true;
    // One that has only just started, nobody has asked yet.
    return (await this.#ofMembers()).includes(name);
  }

  /** Tasks that are registered here, or with a worker. Celery's own are left out. */
  async tasks(): Promise<readonly string[]> {
    const names = new Set([...this.#app.registry.names(), ...(await this.workers.tasks())]);
    return [...names].filter((name) => name !== '' && !name.startsWith('celery.')).sort();
  }

  /** Queues of the settings, those that workers take from, Python's too, and any other in which something waits. */
  async queues(): Promise<QueueState[]> {
    const [members, consumed, bound] = await Promise.all([
      this.#ofMembers(),
      // A worker that answers too late, or with something odd, hides no queue of the others.
      this.workers.latelyKnownQueues().catch(() => []),
      // Not each user of Redis may walk through all keys.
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

  async #count(queues: readonly string[]): Promise<QueueState[]> {
    const counts = await this.#places.count(queues);
    return [...counts].map(([name, { queued, limited, parked }]) => ({
      name,
      scheduled: parked,
      waiting: queued + limited,
    }));
  }

  /** The queues that celeriac's workers consume now. */
  async #ofMembers(): Promise<readonly string[]> {
    return (await this.#places.members()).flatMap(({ queues }) => queues);
  }
}
