/** Finds the worker that had a task last, and what has become of that worker. */
import type { TaskRecord, TaskStep } from '../../history/record.ts';
import { senderOf, type Departure } from '../../history/roster.ts';
import type { Fleet } from './fleet.ts';
import { ABSENT_STATES, type Past } from './past.ts';

/** The last time that a worker had a task. */
export interface Run {
  readonly worker: string;
  /** `replies`: the same process has just replied. `alive`: it has not, but its lease or its heartbeats go on. */
  readonly status: 'replies' | 'alive' | Departure;
  readonly hasStarted: boolean;
  /** True if an event reported the run. Only then is its end expected to be reported too. */
  readonly isReported: boolean;
  /** The period within which the worker left, if a manager has noticed that. */
  readonly left: { readonly afterMs: number; readonly byMs: number } | null;
}

/** Age beyond which a worker's entry in the roster says nothing about now, because no manager has renewed it. */
const FRESH_MS = 60_000;

/**
 * Returns the run for which no outcome is known, or null if the task was last seen elsewhere.
 * @param startedBy - the worker named in the stored state STARTED
 * @param replied - the workers that have just replied to a query for the task
 */
export function openRunOf(
  task: TaskRecord | undefined,
  startedBy: string | null,
  { past, fleet, replied }: { readonly past: Past; readonly fleet: Fleet; readonly replied: ReadonlySet<string> },
): Run | null {
  const last = task?.steps.findLast(({ state }) => !ABSENT_STATES.has(state));
  const step = isOnWorker(last) && (startedBy === null || startedBy === last.worker) ? last : undefined;
  const worker = step?.worker ?? startedBy;
  if (worker === null) return null;
  const { workers } = past;
  const process = senderOf(workers, step === undefined || step.isDerived ? { worker, atMs: Infinity } : step);
  const run = {
    worker,
    hasStarted: step?.state === 'STARTED' || startedBy !== null,
    isReported: step?.state === 'STARTED' && step.isDerived !== true,
    left: null,
  };
  // A silent worker that replies again was only busy.
  if (process !== undefined && process.status !== 'online' && !(process.status === 'silent' && replied.has(worker)))
    return {
      ...run,
      status: process.status,
      left: { afterMs: process.lastSeenMs, byMs: process.leftByMs ?? Date.now() },
    };
  // The process that has this name now came online after the run began.
  if (process === undefined && workers.some(({ name }) => name === worker)) return { ...run, status: 'gone' };
  if (replied.has(worker)) return { ...run, status: 'replies' };
  const leases = fleet.members.filter(({ node }) => node === worker);
  if (leases.length > 0) return { ...run, status: leases.some(({ isAlive }) => isAlive) ? 'alive' : 'lost' };
  if (process !== undefined && Date.now() - process.lastSeenMs < FRESH_MS) return { ...run, status: 'alive' };
  return { ...run, status: fleet.hasMailbox(worker) ? 'silent' : 'gone' };
}

function isOnWorker(step: TaskStep | undefined): step is TaskStep {
  return (step?.state === 'STARTED' || step?.state === 'RECEIVED') && step.worker !== '';
}
