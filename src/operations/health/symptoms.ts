/** The observations from which conditions are derived. Times are Unix milliseconds. */
import type { ScheduleOverview } from '../../beat/overview.ts';
import type { UnfinishedTask, WorkerProcess } from '../../features/history/roster.ts';
import type { ServerMemory } from '../../redis/memory/usage.ts';
import type { NeededWorker } from '../base/needed-worker.ts';
import type { LatestOutcome } from './latest-outcomes.ts';

/** A part that is absent was not examined. */
export interface Symptoms {
  readonly nowMs: number;
  readonly servers?: readonly ServerSymptoms[];
  /** False if no worker gives a sign of life. */
  readonly hasWorkers?: boolean;
  /** The queues in which tasks are due. */
  readonly backlogs?: readonly Backlog[];
  /** The workers that did not report any queue: they are busy, starting, shutting down or gone. */
  readonly absentWorkers?: readonly (Pick<WorkerProcess, 'status' | 'lastSeenMs'> & {
    readonly hasReplied?: boolean;
  })[];
  readonly tasks?: readonly TaskSymptoms[];
  /** The long runs behind which prefetched tasks of other types wait for a slot. */
  readonly blockingIds?: readonly string[];
  /** The oldest first. */
  readonly blockingCalls?: readonly BlockingCall[];
  /** The latest first. */
  readonly unseenJobs?: readonly UnseenJob[];
  /** The latest first. */
  readonly unstoredResults?: readonly UnstoredResult[];
  /** The worker processes that run or have recently left. */
  readonly workers?: readonly Pick<WorkerProcess, 'name' | 'status' | 'active' | 'blockedBy'>[];
  /** The oldest first. */
  readonly blockedCalls?: readonly BlockedCall[];
  readonly clocks?: readonly WorkerClock[];
  /** The oldest first. */
  readonly drops?: readonly Drop[];
  readonly isRecording?: boolean;
  /** The latest first. */
  readonly deaths?: readonly Death[];
  readonly hungChords?: readonly HungChord[];
  readonly strandedChords?: readonly StrandedChord[];
  readonly withoutEvents?: readonly string[];
  readonly schedule?: ScheduleOverview;
  readonly beatStoppedSinceMs?: number;
  /** The parts that could not be read, such as `queues`. */
  readonly failedChecks?: readonly string[];
}

export interface ServerSymptoms extends ServerMemory {
  readonly name: 'broker' | 'results';
  readonly url: string;
  /** The error code with which it refuses writes, such as OOM. */
  readonly refusal: string | null;
}

export interface Backlog {
  readonly queue: string;
  readonly queued: number;
  readonly limited: number;
  readonly pausedSinceMs: number | null;
  readonly consumers: readonly Consumer[];
  readonly hasOnlyPython: boolean;
  /** When a reading last found a consumer, while tasks waited. */
  readonly consumedAtMs?: number | undefined;
  /** If it has no consumer, a queue with a similar name that has one. */
  readonly similarQueue?: string | null;
  /** The task name of the first message that is due. */
  readonly firstTask?: string | null;
  /** False if the first messages wait for their ETA, or all wait for a limit. */
  readonly isDue: boolean;
  /** Since when the queue has been seen to stand still. Null if it was not watched. */
  readonly stillSinceMs: number | null;
  /** Since when its first message has waited, and nothing is known to have left. Null if that is unknown. */
  readonly waitingSinceMs: number | null;
  /** The samples of the last minutes, the oldest first. */
  readonly depths: readonly { readonly atMs: number; readonly depth: number }[];
  readonly awaited: readonly AwaitedTask[];
}

export interface Consumer {
  readonly name: string;
  /**
   * Whether it could start the queue's first task. `limited`: a rate limit sets the pace. `unable`: it lacks the task.
   * `silent`: it does not reply. `unknown`: it has no remote control, or does not report its slots.
   */
  readonly state: 'free' | 'busy' | 'limited' | 'unable' | 'silent' | 'unknown';
  /** The runs that keep it busy. */
  readonly holders?: readonly SlotHolder[];
}

export interface SlotHolder {
  readonly id: string;
  readonly task: string;
}

/** The calls of a task that no consumer of their queue has. */
export interface AwaitedTask {
  readonly task: string;
  readonly needed: NeededWorker;
  readonly count: number;
  readonly isExact: boolean;
}

export interface TaskSymptoms {
  readonly name: string;
  /** The attempts that events have reported, in the order of their ends. */
  readonly runs: readonly Run[];
  readonly running: readonly { readonly id: string; readonly sinceMs: number; readonly worker?: string | null }[];
  /** When each call that no other task has sent was first seen, in ascending order. */
  readonly arrivals?: readonly number[];
  readonly latest: readonly LatestOutcome[];
  /** From the statistics, if they reach further back than `runs`. */
  readonly usual: Usual | null;
}

export interface Run {
  readonly id: string;
  readonly outcome: 'succeeded' | 'failed' | 'retried';
  readonly atMs: number;
  readonly worker: string;
  readonly seconds?: number | undefined;
  readonly exception?: string | undefined;
  /** When its call first retried, if the history has dropped the earlier attempts. */
  readonly retriedSinceMs?: number | null;
}

/** A call that keeps retrying, while later tasks with its `keepOrder` key wait. */
export interface BlockingCall {
  readonly id: string;
  readonly name: string;
  readonly sinceMs: number;
  readonly waiting: number;
}

/** A job whose end a worker has reported, and that is pending in the manager's result backend. */
export interface UnseenJob {
  readonly id: string;
  readonly atMs: number;
}

/** A call that has ended, and for whose result its parent waits in vain. */
export interface UnstoredResult {
  readonly id: string;
  readonly name: string;
  readonly parentId: string;
  readonly atMs: number;
  /** True if it has neither returned nor thrown, as after `Ignore`. */
  readonly hasNoOutcome?: boolean;
}

/** A child that cannot start, because the tasks that wait for it keep what it needs. */
export interface BlockedCall {
  readonly id: string;
  readonly name: string;
  readonly sinceMs: number;
  readonly needs: 'keepOrder permit' | 'unique key';
}

export interface WorkerClock {
  readonly name: string;
  /** Positive if it is ahead of the manager's. */
  readonly offsetMs: number;
}

/** A call that ended without a run. */
export interface Drop {
  readonly id: string;
  /** Null if no event has named it, as with a call that had expired when a worker took it. */
  readonly name: string | null;
  readonly atMs: number;
  /** A worker that lacks the task keeps a dead letter (`unregistered`), unless it is Python's (`discarded`). */
  readonly reason: 'expired' | 'unregistered' | 'discarded';
  readonly worker: string | null;
}

export type Usual = Readonly<Record<Run['outcome'], number> & Record<'p50' | 'p95', number | null>>;

export interface Death {
  readonly name: string;
  readonly sinceMs: number;
  readonly wasRestarted: boolean;
  readonly tasks: readonly Pick<UnfinishedTask, 'id' | 'state' | 'isJob'>[];
  readonly unknowns: readonly unknown[];
}

/** A chord whose missing parts are nowhere, since calls were discarded. Nothing records which chord those belonged to. */
export interface StrandedChord {
  readonly groupId: string;
  readonly missing: number;
  /** The discarded call that fits it best. */
  readonly drop: Drop;
}

export interface HungChord {
  readonly groupId: string;
  readonly sinceMs: number;
  readonly lostParts: readonly { readonly id: string; readonly name: string | null }[];
}
