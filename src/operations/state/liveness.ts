/** Finds the workers that have or had a task, and whether they are alive. Liveness enters the evidence only here. */
import { createdAtMs, mayBeAlive, type Member } from '../../broker/places/members.ts';
import type { Found } from '../../broker/places/place.ts';
import type { TaskRecord, TaskStep } from '../../features/history/record.ts';
import { senderOf, type Departure, type WorkerProcess } from '../../features/history/roster.ts';
import type { Fleet } from '../base/fleet.ts';
import { ABSENT_STATES, type Past } from '../base/past.ts';

/** The last time that a worker had a task. */
export interface Run {
  readonly worker: string;
  /** `replies`: the same process has just replied. `alive`: it has not, but its heartbeats go on or its lease may. */
  readonly status: 'replies' | 'alive' | Departure;
  readonly hasStarted: boolean;
  /** True if an event reported the run. Only then is its end expected to be reported too. */
  readonly isReported: boolean;
  /** The period within which the worker left, if a manager has noticed that. */
  readonly left: { readonly afterMs: number; readonly byMs: number } | null;
}

export interface Liveness {
  readonly run: Run | null;
  /** The celeriac worker that has taken the task's message. `isAlive` is false only if it is known to be dead. */
  readonly holder: { readonly node: string; readonly isAlive: boolean; readonly hasReplied: boolean } | undefined;
}

interface Sources {
  readonly past: Past;
  readonly fleet: Pick<Fleet, 'members' | 'hasMailbox'>;
  /** The workers that have just replied to a query for the task. */
  readonly replied: ReadonlySet<string>;
  readonly message: Found | undefined;
}

/** Age beyond which a worker's entry in the roster says nothing about now, because no manager has renewed it. */
const FRESH_MS = 60_000;

/** @param startedBy - the worker named in the stored state STARTED */
export function livenessOf(task: TaskRecord | undefined, startedBy: string | null, sources: Sources): Liveness {
  const { fleet, message, replied } = sources;
  const instance = message?.place === 'held' || message?.place === 'arriving' ? message.instance : null;
  const member = fleet.members.find((each) => each.instance === instance);
  const holder = member && { node: member.node, isAlive: mayBeAlive(member), hasReplied: replied.has(member.node) };
  return { run: openRunOf(task, startedBy, sources), holder };
}

/** Returns the run for which no outcome is known, or null if the task was last seen elsewhere. */
export function openRunOf(
  task: TaskRecord | undefined,
  startedBy: string | null,
  { past, fleet, replied, message }: Sources,
): Run | null {
  // A dead Python worker holds its messages until the visibility timeout, although their tasks count as pending again.
  const isStillHeld = message?.place === 'held' && message.instance === null;
  const last = task?.steps.findLast(
    ({ state, isDerived }) => !ABSENT_STATES.has(state) && !(isStillHeld && isDerived === true && state === 'PENDING'),
  );
  // No worker has a suspended task, although the stored state may still name one.
  if (last?.isSuspended === true) return null;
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
  const leases = fleet.members.filter(({ node }) => node === worker);
  const isNameAlive = replied.has(worker) || leases.some(mayBeAlive);
  if (isNameAlive && process !== undefined && mayBeReplaced(process, workers, leases))
    return { ...run, status: task?.state === 'LOST' ? 'lost' : 'alive' };
  if (replied.has(worker)) return { ...run, status: 'replies' };
  if (leases.length > 0) return { ...run, status: leases.some(mayBeAlive) ? 'alive' : 'lost' };
  if (process !== undefined && Date.now() - process.lastSeenMs < FRESH_MS) return { ...run, status: 'alive' };
  return { ...run, status: fleet.hasMailbox(worker) ? 'silent' : 'gone' };
}

/** True if the process has not been seen since another with its name started. A reply does not say which one sent it. */
function mayBeReplaced(process: WorkerProcess, all: readonly WorkerProcess[], leases: readonly Member[]): boolean {
  const { name, language, fromMs, lastSeenMs } = process;
  if (Date.now() - lastSeenMs >= FRESH_MS) return false;
  // A successor has its lease before the roster lists it.
  if (language === 'node' && !leases.some((lease) => mayBeAlive(lease) && createdAtMs(lease) <= lastSeenMs))
    return true;
  return all.some(
    (other) => other.name === name && other.fromMs > fromMs && (other.startedMs ?? other.lastSeenMs) > lastSeenMs,
  );
}

function isOnWorker(step: TaskStep | undefined): step is TaskStep {
  return (step?.state === 'STARTED' || step?.state === 'RECEIVED') && step.worker !== '';
}
