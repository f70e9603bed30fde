/**
 * In-memory view of workers, tasks and counters, built from events. Counterpart: celery/events/state.py State, 5.6.3.
 *
 * Memory use is bounded: above `maxTasks` or `maxWorkers`, the oldest entries are evicted.
 */
import { idString } from '../protocol/typed-ids.ts';
import { eventGroup } from './event.ts';
import { MonitoredTask } from './monitored-task.ts';
import { MonitoredWorker } from './monitored-worker.ts';
import type { ReceivedEvent } from './receiver.ts';

/** The size limits and callbacks of a `ClusterState`. */
export interface ClusterStateOptions {
  /** Maximum number of tasks to keep. @defaultValue 10000 */
  readonly maxTasks?: number;
  /** Maximum number of workers to keep. @defaultValue 5000 */
  readonly maxWorkers?: number;
  /** Called before each event is applied. */
  readonly onEvent?: (state: ClusterState, event: ReceivedEvent) => void;
  /** Called when a worker comes online or is first seen through a heartbeat. Task events do not call it. */
  readonly onNodeJoin?: (worker: MonitoredWorker) => void;
  /** Called when a worker reports that it is going offline. */
  readonly onNodeLeave?: (worker: MonitoredWorker) => void;
}

/** An in-memory view of the workers and recent tasks, built from their events. Celery: `events.State`. */
export class ClusterState {
  /** Number of events that have been applied. */
  eventCount = 0;
  /** Number of `task-received` events seen. */
  taskCount = 0;
  /** Workers by node name. A worker is removed when it sends `worker-offline`. */
  readonly workers = new Map<string, MonitoredWorker>();
  /** Tasks by ID, in the order in which they were first seen. */
  readonly tasks = new Map<string, MonitoredTask>();
  readonly #options: ClusterStateOptions;
  readonly #types = new Set<string>();
  /** IDs of tasks whose parent has not been seen yet, keyed by parent ID. */
  readonly #orphans = new Map<string, string[]>();

  constructor(options: ClusterStateOptions = {}) {
    this.#options = options;
  }

  /** Applies an event. This is an arrow function so that it can be passed directly as an event handler. */
  readonly event = (event: ReceivedEvent): void => {
    this.eventCount += 1;
    this.#options.onEvent?.(this, event);
    const group = eventGroup(event.type);
    const subject = event.type.slice(group.length + 1);
    if (group === 'worker') this.#workerEvent(subject, event);
    else if (group === 'task') {
      const id = idString(event['uuid']);
      if (typeof id === 'string') this.#taskEvent(subject, id, event);
    }
  };

  /** Returns the workers whose heartbeats are not overdue at `now`, which is in Unix seconds. */
  aliveWorkers(now: number = Date.now() / 1000): MonitoredWorker[] {
    return [...this.workers.values()].filter((worker) => worker.isAlive(now));
  }

  /** Returns up to `limit` tasks, most recent first: by logical clock, and then by timestamp. */
  tasksByTime(limit = Infinity): MonitoredTask[] {
    const sorted = [...this.tasks.values()].sort(
      (a, b) => b.clock - a.clock || (b.timestamp ?? 0) - (a.timestamp ?? 0),
    );
    return sorted.slice(0, limit);
  }

  /** Returns up to `limit` tasks with this name, in the order of `tasksByTime`. */
  tasksByType(name: string, limit = Infinity): MonitoredTask[] {
    return this.tasksByTime()
      .filter((task) => task.name === name)
      .slice(0, limit);
  }

  /** Returns up to `limit` tasks of the worker with this node name, in the order of `tasksByTime`. */
  tasksByWorker(hostname: string, limit = Infinity): MonitoredTask[] {
    return this.tasksByTime()
      .filter((task) => task.worker?.hostname === hostname)
      .slice(0, limit);
  }

  /** Returns all task names seen so far, sorted. */
  taskTypes(): string[] {
    return [...this.#types].sort();
  }

  /** Removes finished tasks, or all tasks if `readyOnly` is false. */
  clearTasks(readyOnly = true): void {
    for (const [uuid, task] of this.tasks) if (!readyOnly || task.isReady) this.tasks.delete(uuid);
    this.#orphans.clear();
  }

  #workerEvent(subject: string, event: ReceivedEvent): void {
    const { onNodeJoin, onNodeLeave } = this.#options;
    const known = this.workers.get(event.hostname);
    const isOffline = subject === 'offline';
    const worker = known ?? new MonitoredWorker(event.hostname);
    if (known === undefined && !isOffline) this.#addWorker(worker);
    worker.update(subject, event);
    if (subject === 'online' || (known === undefined && !isOffline)) onNodeJoin?.(worker);
    if (!isOffline) return;
    this.workers.delete(event.hostname);
    onNodeLeave?.(worker);
  }

  #taskEvent(subject: string, uuid: string, event: ReceivedEvent): void {
    let task = this.tasks.get(uuid);
    if (task === undefined) {
      task = new MonitoredTask(uuid);
      this.tasks.set(uuid, task);
      dropOldest(this.tasks, this.#options.maxTasks ?? 10_000);
      for (const child of this.#orphans.get(uuid) ?? []) task.children.add(child);
      this.#orphans.delete(uuid);
    }
    if (subject === 'sent') task.client = event.hostname;
    else task.worker = this.#workerOf(event);
    if (subject === 'received') this.taskCount += 1;
    task.update(subject, event);
    if (task.name !== null) this.#types.add(task.name);
    if (task.parentId !== null) this.#adopt(task.parentId, uuid);
  }

  #workerOf(event: ReceivedEvent): MonitoredWorker {
    const known = this.workers.get(event.hostname);
    const worker = known ?? new MonitoredWorker(event.hostname);
    if (known === undefined) this.#addWorker(worker);
    worker.heard(event.local_received);
    return worker;
  }

  #addWorker(worker: MonitoredWorker): void {
    this.workers.set(worker.hostname, worker);
    dropOldest(this.workers, this.#options.maxWorkers ?? 5000);
  }

  #adopt(parentId: string, uuid: string): void {
    const parent = this.tasks.get(parentId);
    if (parent !== undefined) {
      parent.children.add(uuid);
      return;
    }
    const waiting = this.#orphans.getOrInsert(parentId, []);
    if (!waiting.includes(uuid)) waiting.push(uuid);
    dropOldest(this.#orphans, this.#options.maxTasks ?? 10_000);
  }
}

function dropOldest<Key>(map: Map<Key, unknown>, maxSize: number): void {
  for (const key of map.keys()) {
    if (map.size <= maxSize) return;
    map.delete(key);
  }
}
