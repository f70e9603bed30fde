/**
 * Provides the API with information about workers, queues and registered tasks. Replies from workers are shared between
 * concurrent requests and cached briefly.
 */
import { brokerSettings } from '../../broker/base/settings.ts';
import { Places } from '../../broker/places/places.ts';
import { operationsPortsOf, type Celeriac } from '../../app/app.ts';
import type { FleetPorts } from '../../operations/base/fleet.ts';
import type { OperationsPorts } from '../../operations/base/ports.ts';
import { fleetPortsOf } from '../../operations/health/reading/ports.ts';
import { listWaiting, type WaitingPage, type WaitingQuery } from '../../operations/waiting/waiting-list.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { CommandBudget, PACES } from '../command-budget.ts';
import { BoundQueues } from './bound-queues.ts';
import { Workers } from './workers.ts';
import { isBuiltinTask } from '../../protocol/builtin-tasks.ts';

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
  readonly #membersBudget = new CommandBudget();
  #cachedMemberQueues: readonly string[] = [];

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
    return [...names].filter((name) => name !== '' && !isBuiltinTask(name)).sort();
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
      this.#bound.freshNames().catch(() => []),
    ]);
    return this.#count([...this.#ownQueues(), ...members, ...consumed], bound);
  }

  /** Like `queues`, for a scrape. The counts are current, but new queues are found at the pace of the background work. */
  async scrapedQueues(): Promise<QueueState[]> {
    const [known, consumed] = await Promise.all([this.queueNames(), this.workers.scrapedQueues()]);
    return this.#count([...this.#ownQueues(), ...this.#cachedMemberQueues, ...consumed], known);
  }

  /** Lists the queues that are configured, bound, or consumed by a celeriac worker, within the background budgets. */
  async queueNames(): Promise<string[]> {
    if (this.#membersBudget.allows(PACES.memberQueues)) await this.#memberQueues();
    const bound = await this.#bound.names(PACES.queueScan).catch(() => []);
    return [...this.#ownQueues(), ...this.#cachedMemberQueues, ...bound];
  }

  /** Returns the ports for a view that is polled. Its scans share one budget, so it may see a new queue late. */
  fleetPorts(): FleetPorts {
    return { ...fleetPortsOf(this.#app), boundQueues: () => this.#bound.freshNames() };
  }

  /** Returns the ports for a search, such as that for a task's id. Only its first request scans outside the budget. */
  searchPorts(search: string | undefined): OperationsPorts & Pick<FleetPorts, 'boundQueues'> {
    return { ...operationsPortsOf(this.#app), boundQueues: () => this.#bound.freshNames(search) };
  }

  /** Lists waiting tasks within the budget for scans. */
  async waiting(query: WaitingQuery): Promise<WaitingPage & { readonly mayMissNewQueues: boolean }> {
    const search = query.search ?? query.name ?? query.problem;
    const mayUseCache = query.queue === undefined && this.#bound.mayBeStale(search);
    const page = await listWaiting(this.searchPorts(search), query);
    return { ...page, mayMissNewQueues: mayUseCache && this.#bound.mayBeStale() };
  }

  /** Counts the `served` queues, and those of the others that are not empty. */
  async #count(served: readonly string[], others: readonly string[]): Promise<QueueState[]> {
    const listed = new Set(served);
    return [...(await this.#places.countBacklogs([...new Set([...served, ...others])].sort()))]
      .map(([name, { queued, limited, parked }]) => ({ name, scheduled: parked, waiting: queued + limited }))
      .filter(({ name, waiting, scheduled }) => listed.has(name) || waiting + scheduled > 0);
  }

  #ownQueues(): string[] {
    return this.#app.queues.select({ nodename: '' }).map(({ name }) => name);
  }

  /** Returns the queues that celeriac workers currently consume. Each worker registers its queues in Redis. */
  async #memberQueues(): Promise<readonly string[]> {
    const members = await this.#places.members();
    this.#membersBudget.spend(2 + members.length);
    return (this.#cachedMemberQueues = members.flatMap(({ queues }) => queues));
  }
}
