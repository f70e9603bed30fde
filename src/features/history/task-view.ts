/** Combines what the history has stored about a task: its events, the findings since then, and its kept failure. */
import type { Failure } from './failures.ts';
import type { Finding } from './findings.ts';
import type { TaskRecord, TaskStep } from './record.ts';

/** An event is stored a moment after it was sent. It counts as later than a failure only if it is newer by more. */
const RECORDING_DELAY_MS = 1000;

export function withFindings(recorded: TaskRecord, all: readonly Finding[]): TaskRecord {
  if (all.length === 0) return recorded;
  const confirmation = all.findLast(({ note }) => note === null);
  const task = confirmation === undefined ? recorded : { ...recorded, recordedAtMs: confirmation.foundAtMs };
  // IGNORED is concluded from a reply that lacks the task. If it was lost, that reply came from the worker's successor.
  const findings = all.filter(
    ({ state, note }, at) => note !== null && (state !== 'IGNORED' || all[at + 1]?.state !== 'LOST'),
  );
  const last = findings.at(-1);
  if (last?.note == null) return task;
  const { state, worker, note, reason, exception } = last;
  const steps = findings.reduce(withFinding, task.steps);
  const { atMs } = steps.at(-1) ?? last;
  const view: TaskRecord = { ...task, state, atMs, worker, note, ...(reason && { reason }), steps };
  if (state === 'SUCCESS' || exception !== undefined) {
    // These belong to an earlier attempt.
    delete view.exception;
    delete view.traceback;
  }
  return exception === undefined ? view : { ...view, exception };
}

/** A suspension whose event was missed ends the last run, as that event would have, and starts no other. */
function withFinding(steps: TaskStep[], { state, atMs, worker, reason, exception }: Finding): TaskStep[] {
  const last = steps.at(-1);
  const suspension = reason === 'suspended' && { isSuspended: true };
  if (suspension && last?.state === 'STARTED') return steps.with(-1, { ...last, ...suspension });
  const error = exception !== undefined && { exception };
  return [...steps, { state, atMs, worker: worker ?? '', isDerived: true, ...suspension, ...error }];
}

export function withFailure(
  { failedAtMs: atMs, withoutMessage: _, ...facts }: Failure,
  recorded: TaskRecord | undefined,
  findings: readonly Finding[],
): TaskRecord {
  if (recorded !== undefined) {
    const later = findings.filter(({ foundAtMs }) => foundAtMs > atMs);
    const isOutdated = later.length > 0 || (recorded.recordedAtMs ?? recorded.atMs) > atMs + RECORDING_DELAY_MS;
    if (recorded.state === 'FAILURE' || isOutdated)
      return {
        queue: facts.queue,
        name: facts.name,
        ...(facts.scope && { scope: facts.scope }),
        ...withFindings(recorded, later),
      };
  }
  const step = {
    state: 'FAILURE',
    atMs,
    worker: facts.worker,
    exception: facts.exception ?? '',
    isDerived: true,
  } as const;
  return { ...recorded, ...facts, state: 'FAILURE', atMs, steps: [...(recorded?.steps ?? []), step] };
}
