/**
 * Implements `app.why()`, which locates a task without changing anything. It checks three sources in the order in which
 * a task moves through them: the broker's Redis, the workers, and the result backend.
 */
import { revokedStore } from '../../broker/control/revoked-store.ts';
import { PausedQueues } from '../../broker/places/paused-queues.ts';
import type { ArrivingMessage, DeferredMessage, Found, HeldMessage, QueuedMessage } from '../../broker/places/place.ts';
import { Places } from '../../broker/places/places.ts';
import type { SearchOptions, SearchProgress } from '../../broker/places/search.ts';
import { waitPositionOf } from '../../limits/wait-position.ts';
import { blockerOf } from '../../limits/unique/uniques.ts';
import { REVOKED, STARTED, SUCCESS } from '../../protocol/states.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { explain } from './explain.ts';
import { Fleet } from './fleet.ts';
import { neededWorker } from './needed-worker.ts';
import type { OperationsPorts } from './ports.ts';
import { predecessorsOf } from './predecessors.ts';
import { queryWorkers, schedulerOf, type WorkerReports } from './worker-reports.ts';
import { storedState, type StoredState } from './stored-state.ts';
import type { Facts, WaitsFor, Whereabouts, WhyOptions } from './task-location.ts';

type Located = Pick<Facts, 'place'> & Partial<Facts>;

/**
 * Maximum number of search attempts. A task can be missed if it moves between the Redis search and the query to the
 * workers.
 */
const MAX_ATTEMPTS = 3;
/**
 * If a task has several messages, the one closest to running is reported. The order: taken by a worker, just popped by
 * a worker, in its queue, waiting for a limit, waiting for its ETA, dead letter.
 */
const NEAREST_FIRST: readonly Found['place'][] = ['held', 'arriving', 'queued', 'limited', 'parked', 'dead-letter'];

const NO_FACTS = {
  taskName: null,
  state: null,
  queue: null,
  ahead: null,
  consumers: null,
  worker: null,
  waitsFor: null,
  willBeDiscarded: null,
  deadLetter: null,
  resumedAs: null,
} as const;

export async function why(ports: OperationsPorts, taskId: string, options: WhyOptions = {}): Promise<Whereabouts> {
  const { maxMessages = 100_000, timeout = 1 } = options;
  if (typeof taskId !== 'string' || taskId === '') throw new TypeError('why() needs the id of a task');
  if (!(Number.isInteger(maxMessages) && maxMessages > 0))
    throw new TypeError(`maxMessages must be a whole number from 1, not ${String(maxMessages)}`);
  const locator = new TaskLocator(ports, await Fleet.open(ports, timeout), taskId, { ...options, maxMessages });
  const located = await locator.locate();
  const facts = { taskId, ...NO_FACTS, ...located, gaveUp: located.place === 'unknown' ? locator.gaveUp : [] };
  return { ...facts, ...explain(facts) };
}

class TaskLocator {
  gaveUp: readonly SearchProgress[] = [];
  readonly #ports: OperationsPorts;
  readonly #places: Places;
  readonly #fleet: Fleet;
  readonly #id: string;
  readonly #options: WhyOptions;
  #search: SearchOptions;

  constructor(ports: OperationsPorts, fleet: Fleet, id: string, options: WhyOptions) {
    this.#ports = ports;
    this.#places = new Places(ports.redis, ports.settings);
    this.#fleet = fleet;
    this.#id = id;
    this.#options = options;
    const { queues, maxMessages, onProgress } = options;
    this.#search = {
      queues: queues ?? fleet.knownQueues,
      otherQueues: queues === undefined,
      maxCount: maxMessages,
      onProgress,
    };
  }

  async locate(): Promise<Located> {
    for (let attempt = 1; ; attempt += 1) {
      const located = await this.#attempt(attempt === MAX_ATTEMPTS);
      // A failed or revoked task may since have been sent again under the same id. The first attempt searches only the
      // configured queues and those of celeriac workers, so it could miss that message. Search once more, in all
      // queues, before reporting the task as ended.
      const mayBeResent = attempt === 1 && located?.place === 'ended' && located.state !== SUCCESS;
      if (located !== null && !mayBeResent) return located;
      if (attempt === 1 && this.#options.queues === undefined)
        this.#search = { ...this.#search, queues: await this.#fleet.allQueues() };
    }
  }

  /**
   * Runs one search attempt. Returns null if the task was not found or has moved, so that another attempt may find it.
   */
  async #attempt(isLast: boolean): Promise<Located | null> {
    const { found, gaveUp } = await this.#places.find([this.#id], this.#search);
    this.gaveUp = gaveUp;
    const message = NEAREST_FIRST.flatMap((place) => found.filter((each) => each.place === place))[0];
    const messageFacts = message === undefined ? {} : { taskName: message.taskName, queue: message.queue || null };
    if (message?.place === 'queued' || message?.place === 'parked' || message?.place === 'limited') {
      const stored = await storedState(this.#ports, this.#id);
      return { ...factsIn(stored), ...messageFacts, ...(await this.#waiting(message, stored)) };
    }
    const reports = await queryWorkers(this.#fleet, this.#id);
    const stored = await storedState(this.#ports, this.#id);
    const located =
      this.#fromReports(reports, message, stored) ??
      ended(message, stored) ??
      (message === undefined || message.place === 'dead-letter'
        ? await this.#withoutMessage(reports, stored, isLast)
        : await this.#taken(message, reports, stored, isLast));
    return located && { ...factsIn(stored), ...messageFacts, ...located };
  }

  /** Describes a task whose message is waiting in Redis and has not been taken by a worker. */
  async #waiting(message: QueuedMessage | DeferredMessage, stored: StoredState): Promise<Located> {
    const { redis, settings } = this.#ports;
    const [own, consumers, pause, isInRevoked] = await Promise.all([
      this.#waitReason(message),
      this.#fleet.consumersOf(message.queue),
      new PausedQueues(redis, settings.keys).get(message.queue),
      this.#isRevoked(message),
    ]);
    if (stored.isPaused) return { place: 'paused', waitsFor: { kind: 'job-resume' }, consumers };
    // This is a job (a pausable task) that was paused and then resumed under a new id. The message just found is a
    // leftover that workers will drop, so report the old id as ended.
    if (stored.resumedAs !== null) return { place: 'ended' };
    const isRevoked = stored.state === REVOKED || isInRevoked;
    const isEarly = own.waitsFor?.kind === 'time' && own.waitsFor.until.getTime() > Date.now();
    let { waitsFor = null } = own;
    if (!isEarly && pause !== null) waitsFor = { kind: 'queue-resume' };
    else if (!isEarly && consumers.length === 0) waitsFor = { kind: 'consumer' };
    else if (!isEarly) waitsFor = (await this.#neededWorker(message, consumers)) ?? waitsFor;
    return { ...own, consumers, waitsFor, willBeDiscarded: discardReason(message, isRevoked) };
  }

  /** Returns the reason to wait if none of the queue's consumers has the task, and otherwise null. */
  async #neededWorker({ queue, taskName: task }: Found, consumers: readonly string[]): Promise<WaitsFor | null> {
    if (task === null || !consumers.every((node) => this.#fleet.hasMailbox(node))) return null;
    const replies = await this.#fleet.request('registered', { builtins: true }, consumers);
    const needs = await neededWorker(
      this.#ports,
      { queue, task },
      consumers.map((node) => replies.get(node)),
    );
    return needs === null ? null : { kind: 'consumer', needs };
  }

  /** True if the revokes stored in Redis match the task's id or one of its stamps. */
  async #isRevoked({ envelope: { headers } }: Found): Promise<boolean> {
    const { config, redis, settings } = this.#ports;
    const stamps = Object.entries(isObjectNotArray(headers['stamps']) ? headers['stamps'] : {});
    return (await revokedStore(config, redis, settings.keys)?.has(this.#id, stamps)) ?? false;
  }

  /** Returns what the message is waiting for, assuming that its queue is not paused and has a consumer. */
  async #waitReason(message: QueuedMessage | DeferredMessage): Promise<Located> {
    const { redis, settings } = this.#ports;
    switch (message.place) {
      case 'queued': {
        const until = timeIn(message, 'eta');
        const waitsFor: WaitsFor = until !== null && until > new Date() ? { kind: 'time', until } : { kind: 'slot' };
        return { place: 'queued', ahead: message.ahead, waitsFor };
      }
      case 'parked': {
        const blocker = await blockerOf(redis, settings.keys, message);
        if (blocker !== null) return { place: 'limited', waitsFor: { kind: 'unique', ...blocker } };
        return { place: 'scheduled', waitsFor: { kind: 'time', until: new Date(message.dueAt * 1000) } };
      }
      case 'limited': {
        const position = await waitPositionOf(redis, settings.keys, message.queue, message.field);
        if (position === null) return { place: 'limited', waitsFor: { kind: 'slot' } };
        const { ahead, ...limit } = position;
        if (limit.concurrency === null && limit.rate === null && limit.name.startsWith('turns/'))
          return { place: 'limited', ahead, waitsFor: { kind: 'turn', key: limit.key } };
        // The message is in the list of those that wait for a concurrency or rate limit. If that limit has spare
        // capacity or was removed, it is not the obstacle, so report that the task waits for a free worker slot.
        const hasCapacity = limit.rate === null && limit.running < (limit.concurrency ?? Infinity);
        return { place: 'limited', ahead, waitsFor: hasCapacity ? { kind: 'slot' } : { kind: 'limit', ...limit } };
      }
    }
  }

  /**
   * Locates the task from the workers' replies. Returns null if no worker lists it, or if the stored state is more
   * recent.
   */
  #fromReports({ all }: WorkerReports, message: Found | undefined, stored: StoredState): Located | null {
    const own = all.filter(({ taskId }) => taskId === this.#id);
    const report = own.find(({ place }) => place === 'running') ?? own[0];
    // Ignore the worker's reply if the result backend already says that the task is paused or has succeeded. The reply
    // lags behind: a worker lists a task as running until it has stored the result and acknowledged the message.
    if (report === undefined || stored.isPaused || (stored.state === SUCCESS && report.place === 'running'))
      return null;
    const { place, node, taskName } = report;
    const until = message === undefined ? null : timeIn(message, 'eta');
    const waitsFor: WaitsFor | null =
      place === 'reserved'
        ? { kind: 'slot' }
        : place === 'scheduled' && until !== null
          ? { kind: 'time', until }
          : null;
    const willBeDiscarded = place === 'running' ? null : discardReason(message, stored.state === REVOKED);
    return { place, taskName, waitsFor, willBeDiscarded, worker: { name: node, isAlive: true } };
  }

  /** Locates a task whose message was taken by a worker according to Redis, although no worker lists it. */
  async #taken(
    message: HeldMessage | ArrivingMessage,
    { replied }: WorkerReports,
    stored: StoredState,
    isLast: boolean,
  ): Promise<Located | null> {
    const place = stored.state === STARTED ? 'running' : 'reserved';
    const member = this.#fleet.members.find(({ instance }) => instance === message.instance);
    if (member !== undefined) {
      const worker = { name: member.node, isAlive: member.isAlive };
      if (!member.isAlive) return { place: 'reserved', worker, waitsFor: { kind: 'recovery' } };
      return replied.has(member.node) && !isLast ? null : { place, worker };
    }
    const until = timeIn(message, 'eta');
    const scheduler = until === null ? null : await schedulerOf(this.#fleet, this.#id);
    if (until !== null && scheduler !== null)
      return { place: 'scheduled', worker: { name: scheduler, isAlive: true }, waitsFor: { kind: 'time', until } };
    const silent = await this.#fleet.silentNodes();
    if (silent.length === 0 && !isLast) return null;
    const name = stored.startedBy ?? (silent.length === 1 ? silent[0] : undefined);
    return { place, worker: name === undefined ? null : { name, isAlive: null }, waitsFor: { kind: 'recovery' } };
  }

  /** Locates a task that has no message, is not listed by any worker and has not finished. */
  async #withoutMessage(
    reports: WorkerReports,
    { startedBy: name }: StoredState,
    isLast: boolean,
  ): Promise<Located | null> {
    if (name !== null && !reports.replied.has(name)) {
      if (this.#fleet.members.some(({ node, isAlive }) => node === name && isAlive))
        return { place: 'running', worker: { name, isAlive: true } };
      if ((await this.#fleet.silentNodes()).includes(name))
        return { place: 'running', worker: { name, isAlive: null } };
    }
    if (!isLast) return null;
    if (name !== null) return { place: 'unknown', worker: { name, isAlive: reports.replied.has(name) } };
    const ports = { ...this.#ports, places: this.#places, fleet: this.#fleet, search: this.#search };
    const waitsFor = await predecessorsOf(ports, this.#id, reports.all);
    return waitsFor === null ? { place: 'unknown' } : { place: 'scheduled', waitsFor };
  }
}

/**
 * Returns the location of a task that is finished, paused or a dead letter, or null if it can still run without
 * intervention.
 */
function ended(message: Found | undefined, stored: StoredState): Located | null {
  if (stored.isPaused) return { place: 'paused', waitsFor: { kind: 'job-resume' } };
  if (message?.place === 'dead-letter' && stored.state !== SUCCESS)
    return { place: 'dead-letter', deadLetter: { id: message.deadLetterId, reason: message.reason } };
  return stored.hasEnded ? { place: 'ended' } : null;
}

function factsIn({ state, taskName, resumedAs }: StoredState): Partial<Facts> {
  return { state, taskName, resumedAs };
}

/** Returns why a task that has not started will be discarded, or null if it can still run. */
function discardReason(message: Found | undefined, isRevoked: boolean): Facts['willBeDiscarded'] {
  if (isRevoked) return 'revoked';
  const expires = message === undefined ? null : timeIn(message, 'expires');
  return expires !== null && expires.getTime() < Date.now() ? 'expired' : null;
}

function timeIn({ envelope }: Found, header: 'eta' | 'expires'): Date | null {
  const text = envelope.headers[header];
  const instant = typeof text === 'string' ? parseIso8601(text) : null;
  return instant === null ? null : new Date(instant.epochMs);
}
