/**
 * Remembers which parts of each list hold only skipped messages, so that the TAKE script can jump over them
 * (lua/skip-tasks.lua). "Skipping" in ../README.md explains runs, anchors and audits.
 */
import type { Anchor } from '../holding/delivery.ts';

/** A run keeps about this many anchors, and more near its ends, where it changes most. */
const ANCHORS_PER_RUN = 512;
/** A list has several runs only while the scan works through messages that were requeued in front of a run. */
const MAX_RUNS = 4;
const MAX_CHECKPOINTS = 20;
const AUDIT_INTERVAL_MS = 500;
/** A fully scanned list rests for a time that grows with the size of its messages, unless its length changes. */
const BYTES_PER_REST_MS = 200;
const MAX_REST_MS = 5000;

/** The digest of a message, and its distance from the first message of its run. */
type RunAnchor = readonly [digest: string, offset: number];

/** Consecutive messages that are all skipped. The first and the last one always have an anchor. */
interface Run {
  readonly anchors: readonly RunAnchor[];
  /** How many places an unfinished search for the run's last message has ruled out. */
  readonly searched: number;
}

/** A jump between the anchors with the offsets `from` and `to`, which were `distance` apart. `run` is 1-based. */
interface Jump {
  readonly run: number;
  readonly from: number;
  readonly to: number;
  readonly distance: number;
}

/** The script's report on a list that is not empty. It has only `length` if the list was not scanned. */
export interface ScanReport {
  readonly length: number;
  /** The way from the front: the digest of each skipped message that was read, and the jumps. */
  readonly trail?: readonly (string | Jump)[];
  /** For each message that was taken: the last skipped message before it, or false if there is none. */
  readonly behind?: readonly (Anchor | false)[];
  /** The new `searched` of each run, or false if the scan has passed the run. */
  readonly searched?: readonly (number | false)[];
  /** True if the scan has reached the back of the list. */
  readonly isComplete?: boolean;
  /** The size of the largest skipped message that was read. */
  readonly largest?: number;
  /** The depth at which the next audit starts, or false if this one has found a message to take inside a run. */
  readonly audited?: number | false;
}

interface ListState {
  readonly queue: string;
  runs: readonly Run[];
  /** The runs from just before each task joined the filter, oldest first. They hold no message of that task. */
  checkpoints: readonly { readonly task: string; readonly runs: readonly Run[] }[];
  /** The list's length, if it held only skipped messages when it was last scanned. */
  completeLength: number | undefined;
  restsUntil: number;
  /** The number of the last call that scanned the list. */
  scannedIn: number;
  auditedAt: number;
  auditDepth: number;
}

export class Anchors {
  readonly #lists = new Map<string, ListState>();
  /** The queues whose filter has shrunk since the last request. Its reply says nothing about the new filter. */
  readonly #outdated = new Set<string>();
  #calls = 0;
  #auditedAt = 0;

  /** True if a list has messages that the scan has not reached. */
  get isUnfinished(): boolean {
    for (const { completeLength } of this.#lists.values()) if (completeLength === undefined) return true;
    return false;
  }

  /** Returns true if the queue had skipped messages when it was last scanned. */
  hasRuns(queue: string): boolean {
    return this.#statesOf(queue).some(({ runs }) => runs.length > 0);
  }

  /** Returns true if the last call has seen that the list is empty or holds only skipped messages. */
  isExhausted(list: string): boolean {
    const state = this.#lists.get(list);
    return state === undefined || (state.scannedIn === this.#calls && state.completeLength !== undefined);
  }

  /** Returns the JSON argument for a call of the TAKE script. Calls must not overlap. */
  request(lists: readonly string[], mayRest: boolean, now = performance.now()): string {
    this.#calls += 1;
    this.#outdated.clear();
    const known = lists.flatMap((list) => {
      const state = this.#lists.get(list);
      return state === undefined ? [] : [{ list, state, rests: mayRest && now < state.restsUntil }];
    });
    const awake = known.filter(({ rests }) => !rests).map(({ state }) => state);
    const [turn] = awake.toSorted((a, b) => a.scannedIn - b.scannedIn);
    const [audit] =
      now - this.#auditedAt < AUDIT_INTERVAL_MS ? [] : awake.toSorted((a, b) => a.auditedAt - b.auditedAt);
    if (audit !== undefined) this.#auditedAt = audit.auditedAt = now;
    const entries = known.map(({ list, state, rests }) => [
      list,
      {
        runs: state.runs.map(({ anchors, searched }) => ({
          anchors: thin(anchors, (toEnd) => toEnd).flat(),
          searched,
        })),
        hasTurn: state === turn || state === audit,
        restsAt: rests ? state.completeLength : undefined,
        auditDepth: state === audit ? state.auditDepth : undefined,
      },
    ]);
    return JSON.stringify(Object.fromEntries(entries));
  }

  /** Records what the call has found in one of its lists. An empty list has no report. */
  record(list: string, queue: string, report: ScanReport | undefined, now = performance.now()): void {
    if (report === undefined) return void this.#lists.delete(list);
    if (report.audited === false) return void this.#lists.set(list, unscanned(queue));
    const state = this.#lists.getOrInsertComputed(list, () => unscanned(queue));
    if (this.#outdated.has(queue)) return;
    if (report.isComplete === undefined && report.length === state.completeLength) return;
    const { length, isComplete, largest = 0, audited = state.auditDepth } = report;
    state.completeLength = isComplete === true ? length : undefined;
    state.restsUntil = isComplete === true ? now + Math.min(largest / BYTES_PER_REST_MS, MAX_REST_MS) : 0;
    if (isComplete === undefined) return;
    state.runs = runsAfter(state.runs, report);
    state.scannedIn = this.#calls;
    state.auditDepth = audited;
  }

  /** Records that a task joins the queue's filter. An unknown task leaves it again within seconds. */
  checkpoint(queue: string, task: string): void {
    for (const state of this.#statesOf(queue))
      state.checkpoints = [...state.checkpoints, { task, runs: state.runs }].slice(-MAX_CHECKPOINTS);
  }

  /** Forgets what the scan has passed while the task was in the queue's filter. */
  rollBack(queue: string, task: string): void {
    this.#outdated.add(queue);
    for (const state of this.#statesOf(queue)) {
      const at = state.checkpoints.findIndex((checkpoint) => checkpoint.task === task);
      const runs = state.checkpoints[at]?.runs ?? [];
      state.checkpoints = state.checkpoints
        .map((checkpoint, i) => (i < at ? checkpoint : { ...checkpoint, runs }))
        .filter((checkpoint) => checkpoint.task !== task);
      state.runs = runs;
      state.completeLength = undefined;
      state.restsUntil = 0;
    }
  }

  /** Forgets all other lists. Must not be called between `request` and `record`. */
  keepOnly(lists: readonly string[]): void {
    for (const list of this.#lists.keys()) if (!lists.includes(list)) this.#lists.delete(list);
  }

  #statesOf(queue: string): ListState[] {
    return [...this.#lists.values()].filter((state) => state.queue === queue);
  }
}

function unscanned(queue: string): ListState {
  return {
    queue,
    runs: [],
    checkpoints: [],
    completeLength: undefined,
    restsUntil: 0,
    scannedIn: 0,
    auditedAt: 0,
    auditDepth: 0,
  };
}

/** Returns the run that the scan has left behind it, followed by the runs that may still lie ahead. */
function runsAfter(runs: readonly Run[], { trail = [], searched = [], isComplete }: ScanReport): Run[] {
  const ahead = runs.flatMap(({ anchors }, i) => {
    const count = searched[i] ?? false;
    return count === false || isComplete === true ? [] : [{ anchors, searched: count }];
  });
  const anchors = anchorsAlong(trail, runs);
  if (anchors.length === 0) return ahead;
  const maxGap = lastOffset(anchors) / ANCHORS_PER_RUN;
  const longest = ahead.toSorted((a, b) => lastOffset(b.anchors) - lastOffset(a.anchors)).slice(0, MAX_RUNS - 1);
  return [{ anchors: thin(anchors, (toEnd) => Math.min(toEnd / 4, maxGap)), searched: 0 }, ...longest];
}

function anchorsAlong(trail: readonly (string | Jump)[], runs: readonly Run[]): RunAnchor[] {
  const anchors: RunAnchor[] = [];
  for (const step of trail) {
    const start = lastOffset(anchors) + 1;
    if (typeof step === 'string') {
      anchors.push([step, start]);
      continue;
    }
    // If the run has lost messages, it is unknown where. Counting from its end never understates how far that end is.
    const { run, from, to, distance } = step;
    for (const [digest, offset] of runs[run - 1]?.anchors ?? []) {
      if (offset === from) anchors.push([digest, start]);
      else if (offset > to - distance && offset <= to) anchors.push([digest, start + distance - (to - offset)]);
    }
  }
  return anchors;
}

function lastOffset(anchors: readonly RunAnchor[]): number {
  return anchors.at(-1)?.[1] ?? -1;
}

/** Drops the anchors that leave no larger gap than `maxGap` allows at that distance from the nearer end of the run. */
function thin(anchors: readonly RunAnchor[], maxGap: (toEnd: number) => number): RunAnchor[] {
  const last = lastOffset(anchors);
  let previous = 0;
  return anchors.filter(([, offset], i) => {
    const next = anchors[i + 1]?.[1];
    const isKept = i === 0 || next === undefined || next - previous > maxGap(Math.min(previous, last - next));
    if (isKept) previous = offset;
    return isKept;
  });
}
