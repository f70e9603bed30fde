/**
 * Follows tasks from event to event while a manager records. Only the first events of a task have its name, queue and
 * arguments, and the event stream may have dropped those by the time that the task ends.
 */
import { applyChange, type Change, type HistoryState, type TaskRecord } from './record.ts';

/** Something that the statistics count. */
export interface Occurrence {
  /** `waited` comes in addition to `started`, if the wait is known. */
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

/** A time in one attempt of a task. */
interface Moment {
  readonly retries: number;
  readonly atMs: number;
}

interface Tracked {
  readonly record: TaskRecord;
  wasFailed: boolean;
  /** The retries of the attempt that a worker received last. */
  retries: number;
  /** From when the attempt could have run. It and `start` come from different senders, so either can be first. */
  due?: Moment | undefined;
  start?: Moment | undefined;
}

const KINDS: Partial<Record<HistoryState, Occurrence['kind']>> = {
  STARTED: 'started',
  SUCCESS: 'succeeded',
  FAILURE: 'failed',
  RETRY: 'retried',
};

/** The maximum number of tasks in each group. They are separate, so that a backlog cannot displace running tasks. */
const CAPACITY = { sent: 100_000, received: 50_000, failed: 10_000 } as const;
type Group = keyof typeof CAPACITY;
const GROUPS = Object.keys(CAPACITY) as Group[];

/** An event with an older timestamp comes from a wrong clock, and is counted at the current time. */
const MAX_DELAY_MS = 300_000;
/** If a task starts more than this before it was sent, the clocks differ, and its wait is not known. */
const MAX_SKEW_MS = 1000;

export class Tracker {
  readonly #recorded: (id: string) => TaskRecord | undefined;
  readonly #groups: Record<Group, Map<string, Tracked>> = { sent: new Map(), received: new Map(), failed: new Map() };

  /** @param recorded - looks up a task in the history, for tasks that began before this manager recorded */
  constructor(recorded: (id: string) => TaskRecord | undefined) {
    this.#recorded = recorded;
  }

  observe(changes: readonly Change[], nowMs: number): Observation {
    const observation: Observation = { occurrences: [], failed: [], resolved: [] };
    const changed = new Map<string, Tracked>();
    for (const change of changes) {
      const [id, state, atMs, , facts] = change;
      const known = changed.get(id) ?? this.#take(id);
      const task = applyChange(known?.record, change, nowMs);
      const tracked = known ?? { record: task, wasFailed: false, retries: 0 };
      changed.set(id, tracked);
      const countedAtMs = atMs < nowMs - MAX_DELAY_MS ? nowMs : Math.min(atMs, nowMs);
      const [kind, wait] = [KINDS[state], waitAfter(tracked, change)];
      const seconds = state === 'SUCCESS' ? facts?.runtime : undefined;
      if (kind !== undefined) observation.occurrences.push({ kind, atMs: countedAtMs, task, seconds });
      if (wait !== null) observation.occurrences.push({ kind: 'waited', atMs: countedAtMs, task, seconds: wait });
    }
    for (const tracked of changed.values()) {
      const { record, wasFailed } = tracked;
      tracked.wasFailed = record.state === 'FAILURE';
      if (tracked.wasFailed) observation.failed.push(record);
      else if (wasFailed) observation.resolved.push(record.id);
      this.#keep(tracked);
    }
    this.#trim();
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
    if (record.state === 'SUCCESS' || record.state === 'REVOKED') return;
    const group = record.state === 'PENDING' ? 'sent' : record.state === 'FAILURE' ? 'failed' : 'received';
    // A rerun counts its retries from zero again, and must not be paired with a time of the failed run.
    if (group === 'failed') tracked.due = tracked.start = undefined;
    // The worker reports the arguments again.
    if (group === 'sent' && record.steps.length === 1) Object.assign(record, { args: undefined, kwargs: undefined });
    this.#groups[group].set(record.id, tracked);
  }

  #trim(): void {
    for (const group of GROUPS) {
      const tasks = this.#groups[group];
      for (const id of tasks.keys()) {
        if (tasks.size <= CAPACITY[group]) break;
        tasks.delete(id);
      }
    }
  }
}

/** Continues with a task from the history. Its wait can still be measured if it has never started. */
function resume(record: TaskRecord): Tracked {
  const tracked: Tracked = { record, wasFailed: record.state === 'FAILURE', retries: record.retries ?? 0 };
  if (record.steps.every(({ state }) => state === 'PENDING' || state === 'RECEIVED'))
    for (const { state, atMs, worker } of record.steps) waitAfter(tracked, [record.id, state, atMs, worker, record]);
  return tracked;
}

/** Notes the times in a change. Returns the wait of an attempt in seconds, once both of its ends are known. */
function waitAfter(tracked: Tracked, [, state, atMs, , facts]: Change): number | null {
  const etaMs = facts?.eta === undefined ? 0 : Date.parse(facts.eta) || 0;
  if (state === 'STARTED') {
    tracked.start = { retries: tracked.retries, atMs };
    // The time by which a task was postponed is no wait.
    if (tracked.due !== undefined && tracked.due.atMs < etaMs) tracked.due = { ...tracked.due, atMs: etaMs };
  } else if (state === 'PENDING' || state === 'RECEIVED') {
    const retries = facts?.retries ?? 0;
    if (state === 'RECEIVED') [tracked.retries, tracked.start] = [retries, undefined];
    // Receiving a task says nothing about its time in the queue, unless that happens before its ETA.
    const sentAtMs = state === 'PENDING' || atMs <= etaMs ? atMs : facts?.sentAtMs;
    if (sentAtMs !== undefined) tracked.due = { retries, atMs: Math.max(sentAtMs, etaMs) };
  }
  const { due, start } = tracked;
  if (due === undefined || start?.retries !== due.retries) return null;
  tracked.start = undefined;
  if (start.atMs < due.atMs - MAX_SKEW_MS) return null;
  tracked.due = undefined;
  return Math.max(0, start.atMs - due.atMs) / 1000;
}
