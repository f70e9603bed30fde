/** Combines what the history has stored about a task: its events, the findings since then, and its kept failure. */
import type { Failure } from './failures.ts';
import type { Finding } from './findings.ts';
import type { TaskRecord } from './record.ts';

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
  const { state, atMs, worker, note, reason, exception } = last;
  const steps = findings.map((finding) => ({
    state: finding.state,
    atMs: finding.atMs,
    worker: finding.worker ?? '',
    isDerived: true,
    ...(finding.exception !== undefined && { exception: finding.exception }),
  }));
  const view: TaskRecord = {
    ...task,
    state,
    atMs,
    worker,
    note,
    ...(reason && { reason }),
    steps: [...task.steps, ...steps],
  };
  if (state === 'SUCCESS' || exception !== undefined) {
    // These belong to an earlier attempt.
    delete view.exception;
    delete view.traceback;
  }
  return exception === undefined ? view : { ...view, exception };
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
