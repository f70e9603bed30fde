/**
 * Follows tasks from event to event while a manager records. Only the first events of a task have its name, queue and
 * arguments, and the event stream may have dropped those by the time that the task ends.
 */
import { applyChange, type Change, type HistoryState, type TaskRecord } from './record.ts';
import { TaskMap } from './task-map.ts';
import { Waits } from './waits.ts';

/** Something that the statistics count. */
export interface Occurrence {
  /** `waited` comes in addition to `started` and has its time, if the wait is known. */
  readonly kind: 'started' | 'waited' | 'succeeded' | 'failed' | 'retried';
  readonly atMs: number;
  readonly task: Readonly<Pick<TaskRecord, 'name' | 'queue'>>;
  /** The wait, or the run time of a success. */
  readonly seconds?: number | undefined;
}

export interface Observation {
  readonly occurrences: Occurrence[];
  /** The changed tasks whose state is FAILURE. */
  readonly failed: TaskRecord[];
  /** The ids of the tasks whose state was FAILURE, and no longer is. */
  readonly resolved: string[];
}

interface Tracked {
  readonly record: TaskRecord;
  wasFailed: boolean;
  readonly waits: Waits;
}

const KINDS: Partial<Record<HistoryState, Occurrence['kind']>> = {
  STARTED: 'started',
  SUCCESS: 'succeeded',
  FAILURE: 'failed',
  RETRY: 'retried',
};

/** The maximum number of tasks in each group. They are separate, so that a backlog cannot displace running tasks. */
const CAPACITY = { sent: 100_000, received: 50_000, failed: 10_000, finished: 1000 } as const;
type Group = keyof typeof CAPACITY;
const GROUPS = Object.keys(CAPACITY) as Group[];
const GROUP_OF: Partial<Record<HistoryState, Group>> = {
  PENDING: 'sent',
  FAILURE: 'failed',
  // A short task can finish before the events of its sender arrive.
  SUCCESS: 'finished',
  REVOKED: 'finished',
};

/** An event with an older timestamp comes from a wrong clock, and is counted at the current time. */
const MAX_DELAY_MS = 300_000;

export class Tracker {
  readonly #recorded: (id: string) => TaskRecord | undefined;
  readonly #groups: Record<Group, TaskMap<Tracked>> = {
    sent: new TaskMap(0.05),
    received: new TaskMap(0.05),
    failed: new TaskMap(0.03),
    finished: new TaskMap(0.02),
  };

  /** @param recorded - looks up a task in the history, for tasks that began before this manager recorded */
  constructor(recorded: (id: string) => TaskRecord | undefined) {
    this.#recorded = recorded;
  }

  observe(changes: readonly Change[], nowMs: number): Observation {
    const observation: Observation = { occurrences: [], failed: [], resolved: [] };
    const changed = new Map<string, Tracked>();
    const counted = (atMs: number): number => (atMs < nowMs - MAX_DELAY_MS ? nowMs : Math.min(atMs, nowMs));
    for (const change of changes) {
      const [id, state, atMs, , facts, cause] = change;
      const known = changed.get(id) ?? this.#take(id);
      // A suspension and the start after it belong to one attempt. The events of format 7 do not mark that start.
      const isSameAttempt =
        state === 'STARTED' &&
        (facts?.isSuspended === true || cause === 'woken' || known?.record.reason === 'suspended');
      const task = applyChange(known?.record, change, nowMs);
      const tracked = known ?? { record: task, wasFailed: false, waits: new Waits() };
      changed.set(id, tracked);
      if (isSameAttempt) continue;
      const kind = KINDS[state];
      const seconds = state === 'SUCCESS' ? facts?.runtime : undefined;
      if (kind !== undefined) observation.occurrences.push({ kind, atMs: counted(atMs), task, seconds });
      tracked.waits.observe(change, task.steps);
    }
    for (const tracked of changed.values()) {
      const { record, wasFailed } = tracked;
      for (const { startedAtMs, seconds } of tracked.waits.take(record.steps))
        observation.occurrences.push({ kind: 'waited', atMs: counted(startedAtMs), task: record, seconds });
      tracked.wasFailed = record.state === 'FAILURE';
      if (tracked.wasFailed) observation.failed.push(record);
      else if (wasFailed) observation.resolved.push(record.id);
      this.#keep(tracked);
    }
    for (const group of GROUPS) this.#groups[group].trim(CAPACITY[group]);
    return observation;
  }

  #take(id: string): Tracked | undefined {
    for (const group of GROUPS) {
      const tracked = this.#groups[group].get(id);
      if (tracked !== undefined && this.#groups[group].delete(id)) return tracked;
    }
    const recorded = this.#recorded(id);
    return recorded === undefined ? undefined : resume(structuredClone(recorded));
  }

  #keep(tracked: Tracked): void {
    const { record } = tracked;
    const group = GROUP_OF[record.state] ?? 'received';
    // The worker reports the arguments again.
    if (group === 'sent' && record.steps.length === 1) Object.assign(record, { args: undefined, kwargs: undefined });
    this.#groups[group].set(record.id, tracked);
  }
}

/** Continues with a task from the history. Its wait can still be measured if it has never started. */
function resume(record: TaskRecord): Tracked {
  const tracked: Tracked = { record, wasFailed: record.state === 'FAILURE', waits: new Waits() };
  if (record.steps.every(({ state }) => state === 'PENDING' || state === 'RECEIVED'))
    for (const { state, atMs, worker } of record.steps)
      tracked.waits.observe([record.id, state, atMs, worker, record], record.steps);
  return tracked;
}
