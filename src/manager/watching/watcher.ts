/**
 * The manager's background work on the history: it tracks the workers, and checks quiet tasks. Of several managers,
 * the one with an expiring lock does it. The lock only saves work: a roster or finding that is written twice is the
 * same.
 */
import { randomUUID } from 'node:crypto';
import { RedisLatency } from '../../events/heartbeats.ts';
import type { EventReceiver, ReceivedEvent } from '../../events/receiver.ts';
import { Roster, type WorkerProcess } from '../../features/history/roster.ts';
import { HOLD_LOCK, RELEASE_LOCK } from '../../redis/scripting/lock.ts';
import { nowAndPeriodic, periodic } from '../../util/async/periodic.ts';
import { sleep } from '../../util/async/sleep.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { Fleet } from '../../operations/base/fleet.ts';
import { countFinishedActive, unfinishedTasks } from '../../operations/history/departed-workers.ts';
import { QUIET_MS, StateChecker, type CheckerPorts } from '../../operations/state/reconcile.ts';
import { BoundQueues } from '../api/bound-queues.ts';
import { CommandBudget, PACES } from '../command-budget.ts';
import { newEventsCheck } from './new-events.ts';
import { WorkerTracker, type Identity } from './worker-tracker.ts';
import { throttledWarning } from '../../log/throttled-warning.ts';

/** Creates a receiver of worker events. `onListening` is called whenever the subscription starts. */
type OpenReceiver = (onEvent: (event: ReceivedEvent) => void, onListening: () => void) => EventReceiver;

export interface WatcherPorts extends CheckerPorts {
  readonly openReceiver: OpenReceiver;
}

const ROUND_SECONDS = 1;
const REPLY_SECONDS = 1;
/** With a slow Redis, replies get longer, but a round must end before the lock does. */
const MAX_REPLY_SECONDS = 5;
const LOCK_MS = 10_000;
const RENEW_LOCK_MS = 3000;
/** Interval at which the time of a worker's last sign of life is stored. Other changes are stored at once. */
const STORE_EVERY_MS = 10_000;
const MAX_EVENTS = 10_000;
const MAX_NAME_LENGTH = 255;
const TYPES: ReadonlySet<string> = new Set(['worker-online', 'worker-heartbeat', 'worker-offline']);

export class Watcher {
  readonly #ports: WatcherPorts;
  readonly #roster: Roster;
  readonly #checker: StateChecker;
  readonly #bound: BoundQueues;
  readonly #latency = new RedisLatency();
  readonly #token = randomUUID();
  /** Null while another manager has the lock. */
  #tracker: WorkerTracker | null = null;
  #events: ReceivedEvent[] = [];
  /** The stored record of a process, without the fields that every heartbeat changes. */
  readonly #stored = new WeakMap<WorkerProcess, string>();
  #storedAllAt = -Infinity;
  #roundAt = 0;
  #lockedAt = -Infinity;
  #fleet: Fleet | undefined;
  readonly #fleetBudget = new CommandBudget();
  readonly #hasNewEvents: () => Promise<boolean>;
  /** The revision of the history from which the tasks of departed workers were last derived. */
  #revision: number | undefined;
  /** True while the subscription to worker events is refused. */
  #isUnsubscribed = false;

  constructor(ports: WatcherPorts) {
    this.#ports = ports;
    this.#bound = new BoundQueues(ports.operations.redis, ports.operations.config);
    const operations = { ...ports.operations, boundQueues: () => this.#bound.scan() };
    this.#checker = new StateChecker({ ...ports, operations });
    this.#roster = new Roster(ports.operations.redis, ports.operations.historyKeys);
    this.#hasNewEvents = newEventsCheck(ports.operations.redis, ports.operations.historyKeys);
  }

  /** Watches until the signal aborts. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const warn = throttledWarning(this.#ports.operations.logger);
    const onError = (error: unknown): void => {
      if (!signal.aborted) warn(`Cannot check the states of workers and tasks: ${String(error)}`);
    };
    void this.#listen(signal, onError);
    void periodic(QUIET_MS / 1000, signal, () => this.#checkTasks(), onError);
    await nowAndPeriodic(ROUND_SECONDS, signal, () => this.#trackWorkers(), onError);
    await this.#release().catch(onError);
  }

  /** Subscribes to worker events. Until that succeeds, the workers are tracked by their replies alone. */
  async #listen(signal: AbortSignal, onError: (error: unknown) => void): Promise<void> {
    while (!signal.aborted) {
      const receiver = this.#ports.openReceiver(
        (event) => this.#onEvent(event),
        () => this.#tracker?.resume(Date.now()),
      );
      const stop = (): void => void receiver.stop().catch(onError);
      signal.addEventListener('abort', stop);
      try {
        await receiver.start();
        this.#isUnsubscribed = false;
        return;
      } catch (error) {
        this.#isUnsubscribed = true;
        signal.removeEventListener('abort', stop);
        stop();
        // The API's own subscription to these events fails too, and warns of it.
        this.#ports.operations.logger.debug('Workers are tracked without their events', { error });
      }
      await sleep(LOCK_MS, signal);
    }
  }

  #onEvent(event: ReceivedEvent): void {
    const isValid =
      TYPES.has(event.type) && Number.isSafeInteger(event.pid) && event.hostname.length <= MAX_NAME_LENGTH;
    if (!isValid) return;
    if (this.#events.length < MAX_EVENTS) this.#events.push(event);
    else this.#tracker?.resume(Date.now());
  }

  async #trackWorkers(): Promise<void> {
    if (performance.now() - this.#lockedAt > RENEW_LOCK_MS && !(await this.#lock())) {
      [this.#tracker, this.#events] = [null, []];
      return;
    }
    const tracker = (this.#tracker ??= new WorkerTracker(await this.#roster.read(), Date.now(), this.#latency));
    const cached = this.#fleetBudget.allows(PACES.members) ? undefined : this.#fleet;
    let fleet = cached ?? (await this.#readFleet());
    // If Redis was unreachable or this process was stopped, the silence was not the workers'.
    if (this.#roundAt > 0 && Date.now() - this.#roundAt > LOCK_MS) tracker.resume(Date.now());
    this.#roundAt = Date.now();
    if (this.#isUnsubscribed) for (const process of tracker.processes) process.heartbeatSeconds = null;
    const events = [...this.#events];
    const names = tracker.namesToAsk(events, fleet, Date.now());
    // Only workers that are asked can be judged by their lease and mailbox, which must then be current.
    if (names.length > 0 && fleet === cached) fleet = await this.#readFleet();
    const replies = await this.#identify(names);
    this.#events.splice(0, events.length);
    const departed = tracker.processes.filter(({ status, tasks }) => status !== 'online' && tasks !== null);
    const theirTasks = new Map(departed.map((process) => [process, process.tasks ?? []]));
    tracker.update(events, replies, fleet, Date.now());
    for (const [{ id, status }, tasks] of theirTasks) {
      if (status !== 'online') continue;
      this.#checker.expedite(tasks.map((task) => task.id));
      await this.#roster.setDismissed(id, false);
    }
    await this.#roster.remove(tracker.prune(Date.now()));
    await this.#store(tracker, performance.now() - this.#storedAllAt > STORE_EVERY_MS);
  }

  async #readFleet(): Promise<Fleet> {
    this.#fleet = await Fleet.open(this.#ports.operations, REPLY_SECONDS);
    this.#fleetBudget.spend(3 + this.#fleet.members.length);
    return this.#fleet;
  }

  async #checkTasks(): Promise<void> {
    if (this.#tracker === null) return;
    const { processes } = this.#tracker;
    const hasDeparture = processes.some(({ status, tasks }) => status !== 'online' && tasks === null);
    // Events may come from a new worker without heartbeats, which only the fleet shows.
    if ((await this.#hasNewEvents()) || hasDeparture) [this.#revision, this.#fleet] = [undefined, undefined];
    if (this.#revision !== this.#ports.tasks.revision) await this.#refreshTasks(processes);
    // Only a fresh scan shows that a task is in no queue, so the checks wait for the budget.
    if (!this.#bound.isOverBudget) await this.#checker.checkDue();
  }

  /** Refreshes the history, and derives from it the unfinished tasks of the workers that have left. */
  async #refreshTasks(processes: WorkerProcess[]): Promise<void> {
    const past = await this.#ports.operations.past();
    this.#revision = this.#ports.tasks.revision;
    // Wait for a worker's last events, and until the stored roster, from which states are derived, has its departure.
    const isStored = ({ id, status }: WorkerProcess): boolean =>
      past.workers.some((other) => other.id === id && other.status === status);
    const departed = processes.filter(
      (process) => process.status !== 'online' && Date.now() - process.lastSeenMs > QUIET_MS && isStored(process),
    );
    for (const [process, tasks] of unfinishedTasks(departed, processes, past)) {
      if (process.tasks === null) {
        this.#checker.expedite(tasks.map(({ id }) => id));
        process.finishedActive = countFinishedActive(process, past);
      }
      process.tasks = tasks;
    }
  }

  async #identify(names: readonly string[]): Promise<Identity[]> {
    if (names.length === 0) return [];
    const askedAt = performance.now();
    const timeout = Math.min(MAX_REPLY_SECONDS, REPLY_SECONDS + this.#latency.delayMs(Date.now()) / 1000);
    const options = { reply: true, timeout, destination: names, limit: names.length };
    const identities: Identity[] = [];
    const callback = (reply: Readonly<Record<string, unknown>>): void => {
      for (const [name, stats] of Object.entries(reply))
        identities.push(...identityOf(name, stats, performance.now() - askedAt));
    };
    await this.#ports.operations.broadcast('stats', {}, { ...options, callback });
    return identities;
  }

  async #store({ processes }: WorkerTracker, includesTimes: boolean): Promise<void> {
    const changed = processes
      .map((process) => [process, JSON.stringify({ ...process, lastSeenMs: 0, active: 0, activeAtMs: 0 })] as const)
      .filter(
        ([process, text]) => this.#stored.get(process) !== text || (includesTimes && process.status === 'online'),
      );
    await this.#roster.write(changed.map(([process]) => process));
    for (const [process, text] of changed) this.#stored.set(process, text);
    if (includesTimes) this.#storedAllAt = performance.now();
  }

  async #lock(): Promise<boolean> {
    const { redis, historyKeys } = this.#ports.operations;
    const sentAt = performance.now();
    const isOurs = await HOLD_LOCK.run(redis, historyKeys.watcher, this.#token, LOCK_MS);
    this.#latency.record(performance.now() - sentAt, Date.now());
    this.#lockedAt = isOurs ? sentAt : -Infinity;
    return isOurs;
  }

  async #release(): Promise<void> {
    const tracker = this.#tracker;
    if (tracker === null) return;
    this.#tracker = null;
    // If the lock has expired and another manager has taken over, its roster is the newer one.
    if (!(await this.#lock())) return;
    await this.#store(tracker, true);
    await RELEASE_LOCK.run(this.#ports.operations.redis, this.#ports.operations.historyKeys.watcher, this.#token);
  }
}

/** Reads a reply to `stats` that has just arrived. Any program can reply, so it is validated. */
function identityOf(name: string, stats: unknown, replyMs: number): Identity[] {
  const { pid, uptime, pool } = isObjectNotArray(stats) ? stats : {};
  if (!Number.isSafeInteger(pid) || typeof uptime !== 'number' || !(uptime >= 0 && uptime < 1e9)) return [];
  const isSolo = isObjectNotArray(pool) && /\bconcurrency\.solo\b/u.test(String(pool['implementation']));
  const startedMs = Math.round(Date.now() - uptime * 1000);
  return [{ name, pid: pid as number, startedMs, replyMs: Math.round(replyMs), isSolo }];
}
