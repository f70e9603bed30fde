/** Stage 2: derives a task's state from the evidence. The first row of `RULES` that applies decides. */
import { OPEN_STATES, type HistoryState } from '../../features/history/record.ts';
import { explained, isRevokeReason, type StateReason } from '../../features/history/verdict.ts';
import { ABSENT_STATES } from '../base/past.ts';
import { isTaken, isWaiting, type Evidence } from './evidence.ts';
import { isLaterAttempt } from '../../protocol/origin.ts';
import { waitsOf } from '../../protocol/waits.ts';

export interface Verdict {
  readonly state: HistoryState;
  readonly worker: string | null;
  /** How the state is known, or why the task is REVOKED. Undefined if an event says it all. */
  readonly reason: StateReason | undefined;
  /** The reason as a sentence. */
  readonly note: string | null;
}

type Conclusion = (evidence: Evidence) => Verdict | null;
type WorkerOf = (evidence: Evidence) => string | null;

/** Time that an event can take to reach the history, so that it seems to follow a purge that it preceded. */
const RECORDING_DELAY_MS = 2000;

const reporter: WorkerOf = ({ report }) => report?.node ?? null;
const runner: WorkerOf = ({ run }) => run?.worker ?? null;
const lastWorker: WorkerOf = ({ task }) => task?.worker ?? null;
const noWorker: WorkerOf = () => null;
const asRecorded: Conclusion = () => null;

// prettier-ignore
const RULES: readonly (readonly [applies: (evidence: Evidence) => boolean, Conclusion])[] = [
  // A worker lists a task until it has stored the state and acknowledged the message, so an outcome outranks its reply.
  // FAILURE and REVOKED do not, because the task may have been sent again, or still be running.
  [(e) => ![null, 'FAILURE', 'REVOKED'].includes(outcomeOf(e)),               asStored],
  [(e) => e.report?.place === 'running',                                      is('STARTED', 'listed', reporter)],
  [(e) => outcomeOf(e) === 'REVOKED',                                         asStored],
  [(e) => !e.report && deadHolder(e) !== null,                                is('PENDING', 'holder-died', noWorker, deadHolder)],
  [(e) => !e.report && !isWaiting(e.message) && outcomeOf(e) === 'FAILURE',   asStored],
  [(e) => !e.report && e.message?.place === 'dead-letter',                    is('FAILURE', 'dead-letter', lastWorker)],
  [(e) => !e.report && isTaken(e.message) && e.run?.hasStarted === true,      is('STARTED', 'held', runner)],
  [isSuspended,                                                              is('STARTED', 'suspended', lastWorker)],
  [(e) => isLaterAttempt(e.message?.envelope.headers ?? {}),                  is('RETRY', 'retry-waits', reporter)],
  [(e) => !e.report && e.message?.place === 'queued',                         is('PENDING', 'queued', noWorker)],
  [(e) => e.report !== undefined || e.message !== undefined,                  is('RECEIVED', 'dequeued', reporter)],

  // From here on, the task has no outcome and no message, and no worker lists it.
  [hasRecordedEnd,                                                            asRecorded],
  [(e) => !mayHaveRun(e) && wasPurged(e, RECORDING_DELAY_MS),                 is('REVOKED', 'purged', noWorker)],
  [(e) => !mayHaveRun(e) && isMessageMissing(e),                              is('UNKNOWN', 'message-gone', noWorker)],
  [(e) => !mayHaveRun(e),                                                     asRecorded],

  // From here on, a worker had it last. A run can end by sending a message with its own id, as a replacement does.
  [(e) => e.run?.status === 'replies' && e.run.isReported && wasPurged(e, 0), is('REVOKED', 'purged', noWorker)],
  [endedWithoutOutcome,                                                       is('IGNORED', 'no-outcome', runner)],
  [(e) => e.run?.status === 'alive' && e.task === undefined,                  is('STARTED', 'stored', runner)],
  [(e) => e.run?.status === 'alive',                                          asRecorded],
  [(e) => e.run?.status === 'replies',                                        is('UNKNOWN', 'end-unrecorded', runner)],
  [(e) => e.run?.status === 'silent',                                         is('UNKNOWN', 'worker-silent', runner)],
  [(e) => e.run?.status === 'stopped',                                        is('UNKNOWN', 'worker-stopped', runner)],
  [(e) => e.run?.status === 'gone' && e.task?.state === 'LOST',               asRecorded],
  [(e) => e.run?.status === 'gone',                                           is('UNKNOWN', 'worker-gone', runner)],
  [(e) => e.run?.status === 'lost' && e.gaveUp.length > 0,                    is('UNKNOWN', 'maybe-requeued', runner)],
  [(e) => e.run?.status === 'lost' && mayHaveFinished(e),                     is('UNKNOWN', 'maybe-finished', runner)],
  [(e) => e.run?.status === 'lost',                                           is('LOST', 'worker-died', runner)],
];

/** Returns the history's own verdict if the table adds nothing to it, and null if no source knows the task. */
export function deriveState(evidence: Evidence): Verdict | null {
  const { task } = evidence;
  const verdict = RULES.find(([applies]) => applies(evidence))?.[1](evidence) ?? null;
  // The stored result can have a reason that the event lacks.
  if (task === undefined || (isRevokeReason(verdict?.reason) && !isRevokeReason(task.reason))) return verdict;
  if (verdict?.reason === 'suspended' && task.reason !== 'suspended') return verdict;
  const { state, worker, reason, note = null } = task;
  const isKnown = verdict === null || (verdict.state === state && !ABSENT_STATES.has(state));
  return isKnown ? { state, worker, reason, note } : verdict;
}

/** @param named - the worker that the note names */
function is(state: HistoryState, reason: StateReason, worker: WorkerOf, named = worker): Conclusion {
  return (evidence) => ({ state, worker: worker(evidence), ...explained(reason, named(evidence)) });
}

function asStored({ stored: { outcome, worker, revokeReason }, task }: Evidence): Verdict | null {
  const reason = (outcome === 'REVOKED' ? revokeReason : null) ?? 'stored';
  return outcome && { state: outcome, worker: worker ?? task?.worker ?? null, ...explained(reason) };
}

/** Returns the outcome in the result backend, unless it belongs to an earlier run than the one in the history. */
function outcomeOf({ stored: { outcome, doneAtMs }, task }: Evidence): HistoryState | null {
  if ((outcome !== 'FAILURE' && outcome !== 'REVOKED') || task === undefined || task.state === outcome) return outcome;
  return task.steps.some(({ state }) => state === outcome) && (doneAtMs ?? 0) <= task.atMs ? null : outcome;
}

/** Returns the worker that holds the message, if it has died. Only the history knows which Python worker that is. */
function deadHolder({ message, holder, run }: Evidence): string | null {
  if (holder !== undefined) return holder.isAlive ? null : holder.node;
  return isTaken(message) && run?.status === 'lost' ? run.worker : null;
}

/** A worker has the message of a suspended task while it checks the waits, and until a slot is free. */
function isSuspended({ message, report, task }: Evidence): boolean {
  if (message !== undefined) return waitsOf(message.envelope) !== null;
  return report !== undefined && task?.reason === 'suspended';
}

function hasRecordedEnd({ task }: Evidence): boolean {
  return task !== undefined && !OPEN_STATES.has(task.state) && !ABSENT_STATES.has(task.state);
}

/** True if a worker has started the task, or has received it and may have started it without saying so. */
function mayHaveRun({ run }: Evidence): boolean {
  return run !== null && (run.hasStarted || run.status === 'alive' || run.status === 'silent');
}

function wasPurged({ gaveUp, purgedAtMs = -Infinity, task }: Evidence, toleranceMs: number): boolean {
  return gaveUp.length === 0 && purgedAtMs > (task?.recordedAtMs ?? 0) - toleranceMs;
}

/** True if the search should have found a message. One that was rejected and not requeued is gone for good. */
function isMessageMissing({ gaveUp, task, stored }: Evidence): boolean {
  return gaveUp.length === 0 && (task === undefined ? stored.state === 'RETRY' : task.state !== 'REJECTED');
}

/** True if the worker has replied without the task, and an event with its outcome cannot have been missed. */
function endedWithoutOutcome({ task, run, past }: Evidence): boolean {
  if (run?.isReported !== true) return false;
  const recordedAtMs = task?.recordedAtMs ?? 0;
  const ignoredAtMs = task?.steps.findLast(({ state, atMs }) => state === 'IGNORED' && atMs >= recordedAtMs)?.atMs;
  // An earlier conclusion stands, unless the worker was gone by then, and a successor with its name had replied.
  const wasIgnored = ignoredAtMs !== undefined && (run.left?.afterMs ?? Infinity) >= ignoredAtMs;
  return (wasIgnored || run.status === 'replies') && !past.hasGap(recordedAtMs, ignoredAtMs);
}

/** Without the events of the worker's last moments, only a stored STARTED shows that the task had not finished. */
function mayHaveFinished({ stored, task, run, past }: Evidence): boolean {
  return stored.startedBy === null && (!run?.isReported || past.hasGap(task?.recordedAtMs ?? 0, run.left?.byMs));
}
