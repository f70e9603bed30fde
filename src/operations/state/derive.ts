/**
 * Derives the state of a task from all sources: its stored result, the workers, its message, and the history, which has
 * its events and its kept failure. `why`, the history and the workflow graph all take their states from here.
 */
import type { Found } from '../../broker/places/place.ts';
import { OPEN_STATES, type HistoryState, type TaskRecord } from '../../features/history/record.ts';
import { isRevokeNote, PURGED_NOTE } from '../../features/history/verdict.ts';
import type { Fleet } from '../base/fleet.ts';
import { openRunOf, type Run } from './liveness.ts';
import { ABSENT_STATES, type Past } from '../base/past.ts';
import type { StoredState } from './stored-state.ts';
import type { WorkerReport } from '../base/worker-reports.ts';

export interface Evidence {
  readonly id: string;
  readonly stored: StoredState;
  readonly report: WorkerReport | undefined;
  /** The workers that have replied to the query for the task. */
  readonly replied: ReadonlySet<string>;
  readonly message: Found | undefined;
  /** False if the search for the message stopped before the end of a list. */
  readonly isSearchComplete: boolean;
  /** When a message of the task was last purged, if that is remembered. On the clock of Redis. */
  readonly purgedAtMs: number | undefined;
  readonly fleet: Fleet;
  readonly past: Past;
}

export interface Verdict {
  readonly state: HistoryState;
  readonly worker: string | null;
  /** One sentence that says how the state is known, or why the task is REVOKED. Null if an event says it all. */
  readonly note: string | null;
}

/**
 * If a task has several messages, the one closest to running counts. The order: taken by a worker, just popped by a
 * worker, in its queue, waiting for a limit, waiting for its ETA, dead letter.
 */
const NEAREST_FIRST: readonly Found['place'][] = ['held', 'arriving', 'queued', 'limited', 'parked', 'dead-letter'];

const DEPARTURES = {
  lost: 'died',
  silent: 'does not reply: it is busy or dead',
  stopped: 'shut down without reporting an outcome',
  gone: 'has left, and no outcome was recorded',
} as const;

const PURGED: Verdict = { state: 'REVOKED', worker: null, note: PURGED_NOTE };
/** Time that an event can take to reach the history, so that it seems to follow a purge that it preceded. */
const RECORDING_DELAY_MS = 2000;

export function nearestMessage(messages: readonly Found[]): Found | undefined {
  return NEAREST_FIRST.flatMap((place) => messages.filter((each) => each.place === place))[0];
}

/** Returns null if no source knows the task. */
export function deriveState(evidence: Evidence): Verdict | null {
  const { id, stored, past } = evidence;
  const task = past.task(id);
  const run = openRunOf(task, stored.startedBy, evidence);
  const known = task === undefined ? null : { state: task.state, worker: task.worker, note: task.note ?? null };
  const verdict = present(evidence, task, run) ?? absent(evidence, task, run);
  // The stored result can have a reason that the event lacks.
  if (isRevokeNote(verdict?.note) && !isRevokeNote(known?.note)) return verdict;
  const isKnown = verdict === null || (verdict.state === known?.state && !ABSENT_STATES.has(verdict.state));
  return isKnown ? known : verdict;
}

/** Returns the state that the task's result, worker or message shows, in this order. */
function present(
  { stored, report, message, fleet }: Evidence,
  task: TaskRecord | undefined,
  run: Run | null,
): Verdict | null {
  const ending = endingOf(stored, task);
  // These outrank a worker's reply, because it lists a task until it has stored the state and acknowledged the message.
  // A stored FAILURE or REVOKED does not, because the task may have been sent again, or still be running.
  if (ending !== null && ending.state !== 'FAILURE' && ending.state !== 'REVOKED') return ending;
  if (report?.place === 'running') return { state: 'STARTED', worker: report.node, note: 'Its worker lists it.' };
  if (message?.place === 'dead-letter' && report === undefined)
    return ending ?? { state: 'FAILURE', worker: task?.worker ?? null, note: 'Its message is a dead letter.' };
  if (report === undefined && message === undefined) return ending;
  if (ending?.state === 'REVOKED') return ending;

  const isTaken = message?.place === 'held' || message?.place === 'arriving';
  if (isTaken && report === undefined) {
    const member = fleet.members.find(({ instance }) => instance === message.instance);
    const dead = member === undefined ? run?.status === 'lost' && run.worker : !member.isAlive && member.node;
    if (dead !== false)
      return { state: 'PENDING', worker: null, note: `Worker ${dead} died. The message waits to be delivered again.` };
    if (ending !== null) return ending;
    if (run?.hasStarted === true) return { state: 'STARTED', worker: run.worker, note: 'A worker holds its message.' };
  }
  if (Number(message?.envelope.headers['retries']) > 0)
    return { state: 'RETRY', worker: report?.node ?? null, note: 'The message of its next attempt waits.' };
  return message?.place === 'queued' && report === undefined
    ? { state: 'PENDING', worker: null, note: 'Its message is in its queue.' }
    : { state: 'RECEIVED', worker: report?.node ?? null, note: 'Its message has left its queue, and waits to start.' };
}

/** Returns the outcome in the result backend, unless it belongs to an earlier run than the one in the history. */
function endingOf(
  { outcome, doneAtMs, worker, revokeNote }: StoredState,
  task: TaskRecord | undefined,
): Verdict | null {
  if (outcome === null) return null;
  const hasRunSince =
    (outcome === 'FAILURE' || outcome === 'REVOKED') &&
    task !== undefined &&
    task.state !== outcome &&
    task.steps.some(({ state }) => state === outcome) &&
    (doneAtMs ?? 0) <= task.atMs;
  if (hasRunSince) return null;
  const note = (outcome === 'REVOKED' ? revokeNote : null) ?? 'The result backend has this state.';
  return { state: outcome, worker: worker ?? task?.worker ?? null, note };
}

/** Returns the state of a task that has no outcome, worker or message, or null if the history's state still holds. */
function absent(
  { stored, isSearchComplete, purgedAtMs = -Infinity, past }: Evidence,
  task: TaskRecord | undefined,
  run: Run | null,
): Verdict | null {
  if (task !== undefined && !OPEN_STATES.has(task.state) && !ABSENT_STATES.has(task.state)) return null;
  const recordedAtMs = task?.recordedAtMs ?? 0;
  if (run === null || (!run.hasStarted && run.status !== 'alive' && run.status !== 'silent')) {
    if (isSearchComplete && purgedAtMs > recordedAtMs - RECORDING_DELAY_MS) return PURGED;
    // A rejected message that was not requeued is gone for good.
    if ((task === undefined && stored.state !== 'RETRY') || task?.state === 'REJECTED' || !isSearchComplete)
      return null;
    const note = 'Its message is gone, and no outcome was recorded. It ran unrecorded, or was purged without a record.';
    return { state: 'UNKNOWN', worker: null, note };
  }

  const { worker, status } = run;
  // The run has ended by sending another message with its id, as a replacement does, and that one was purged.
  if (isSearchComplete && status === 'replies' && run.isReported && purgedAtMs > recordedAtMs) return PURGED;
  const ignoredAtMs = task?.steps.findLast(({ state, atMs }) => state === 'IGNORED' && atMs >= recordedAtMs)?.atMs;
  // An earlier conclusion stands, unless the worker was gone by then, and a successor with its name had replied.
  const wasIgnored = ignoredAtMs !== undefined && (run.left?.afterMs ?? Infinity) >= ignoredAtMs;
  if (run.isReported && (wasIgnored || status === 'replies') && !past.hasGap(recordedAtMs, ignoredAtMs)) {
    const note = `Its run on worker ${worker} ended without an outcome, as after Ignore or replace.`;
    return { state: 'IGNORED', worker, note };
  }
  if (status === 'alive')
    return task === undefined ? { state: 'STARTED', worker, note: 'The result backend has this state.' } : null;
  if (status === 'replies')
    return { state: 'UNKNOWN', worker, note: `Worker ${worker} no longer has it, and its end was not recorded.` };
  if (status === 'gone' && task?.state === 'LOST') return null;
  if (status !== 'lost') return { state: 'UNKNOWN', worker, note: `Worker ${worker} ${DEPARTURES[status]}.` };
  const died = `Worker ${worker} ${DEPARTURES[status]}`;
  if (!isSearchComplete)
    return { state: 'UNKNOWN', worker, note: `${died}. The queues are too long to tell whether it was requeued.` };
  // Without the events of the worker's last moments, only a stored STARTED shows that the task had not finished.
  if (stored.startedBy === null && (!run.isReported || past.hasGap(recordedAtMs, run.left?.byMs)))
    return { state: 'UNKNOWN', worker, note: `${died}. Whether the task had finished by then was not recorded.` };
  return { state: 'LOST', worker, note: `${died} while it ran the task, and no message is left.` };
}
