/** Defines the history's record of a task, and builds that record from events. */
import { explained, isRevokeReason, type StateReason } from './verdict.ts';
import { currentStep, withStep } from './step-order.ts';

export const HISTORY_STATES = [
  'PENDING',
  'RECEIVED',
  'STARTED',
  'RETRY',
  'SUCCESS',
  'FAILURE',
  'REVOKED',
  'REJECTED',
  'PAUSED',
  'RESUMED',
  'IGNORED',
  'LOST',
  'UNKNOWN',
] as const;

/**
 * The state of a task. Those up to REJECTED are Celery's. No event reports the others:
 * - PAUSED: a paused job
 * - RESUMED: a job that continues under another id
 * - IGNORED: the run ended without an outcome, because the task raised `Ignore` or replaced itself
 * - LOST: its worker died, and no message is left
 * - UNKNOWN: it cannot be found, and nothing says how it ended
 */
export type HistoryState = (typeof HISTORY_STATES)[number];

/** The states of a task that is running or may still run. */
export const OPEN_STATES: ReadonlySet<string> = new Set<HistoryState>([
  'PENDING',
  'RECEIVED',
  'STARTED',
  'RETRY',
  'REJECTED',
  'PAUSED',
]);

/**
 * Details of a task. A field is absent if no event has reported it. Arguments and results are in Python's `repr`
 * format, with secrets masked.
 */
export interface TaskFacts {
  /** The task's registered name, if it is known. */
  name?: string;
  /** The task's queue. celeriac workers report it. For Python workers, the sender needs `task_send_sent_event`. */
  queue?: string;
  /** The positional arguments, such as `(2, 2)`. */
  args?: string;
  /** The keyword arguments, such as `{'width': 200}`. */
  kwargs?: string;
  /** Its values for `celeriac_scope_headers`. Events have no headers, so only a kept failure provides them. */
  scope?: Readonly<Record<string, string>>;
  /** The return value of a successful task. */
  result?: string;
  /** The error of the latest failure or retry, such as `KeyError('id')`. */
  exception?: string;
  /** The stack trace of the error, in the format of the worker's language. */
  traceback?: string;
  /** The place in the application's code where the error was thrown. */
  origin?: ErrorOrigin;
  /** When the message was sent, in Unix milliseconds, if a celeriac worker could read that from the message. */
  sentAtMs?: number;
  /** The task's run time, in seconds. */
  runtime?: number;
  /** Number of retries before this attempt. */
  retries?: number;
  /** The earliest start time, in ISO 8601. */
  eta?: string;
  /** The id of the first task of the workflow. */
  rootId?: string;
  /** The id of the task that sent this one. */
  parentId?: string;
  /** Id of the group, or of the chord's header, that the task belongs to. */
  groupId?: string;
  /** If the task is a part of a chord, the id of the chord's body. */
  bodyId?: string;
  /** The entry of a schedule that sent the task. Known only if beat has named it, and a celeriac worker has had the task. */
  periodicTask?: string;
  /** Why the task is REVOKED, unless it was simply revoked. */
  revokeReason?: 'expired' | 'terminated' | 'duplicate';
}

/** The innermost frame of the application in the traceback of a failure. */
export interface ErrorOrigin {
  /** The path of the source file, as the traceback gives it. */
  readonly file: string;
  /** The line number in that file. */
  readonly line: number;
  /** The name of the function, or null if the frame has none. */
  readonly function: string | null;
}

/** One state change of a task. */
export interface TaskStep {
  /** The state that the task entered. */
  readonly state: HistoryState;
  /** Time of the state change, in Unix milliseconds. */
  readonly atMs: number;
  /** Node name of the worker. For PENDING, this is the name of the sender. */
  readonly worker: string;
  /** The error that caused a FAILURE or RETRY. */
  readonly exception?: string;
  /** For PENDING and RECEIVED, the number of retries before this attempt. Absent if there were none. */
  readonly retries?: number;
  /** True if no event has reported this step. Its worker may then be empty. */
  readonly isDerived?: boolean;
  /** True for the start of a run that has ended because it had only waits left. */
  readonly isSuspended?: boolean;
  /** The task's name at this step, if it has had another one since, because it replaced itself. */
  readonly name?: string;
  /** The task's queue at this step, if it has been sent to another one since. */
  readonly queue?: string;
}

/** A task's details, current state and state changes, as the history has recorded them. */
export interface TaskRecord extends TaskFacts {
  /** The task's id, as in `AsyncResult.id`. */
  readonly id: string;
  /** The task's latest known state. */
  state: HistoryState;
  /** Time at which the task entered its current state, in Unix milliseconds. */
  atMs: number;
  /** The node name of the worker that had the task last. Null if none is known, and while the task is PENDING. */
  worker: string | null;
  /**
   * The task's state changes in the order in which they happened. Each has the time on its sender's clock. Of more than
   * 60, the first and the latest are kept.
   */
  readonly steps: TaskStep[];
  /** When the latest event was stored or confirmed, in Unix milliseconds. It does not depend on a worker's clock. */
  recordedAtMs?: number;
  /** One sentence that explains a state which no event has reported, or why a task is REVOKED. */
  note?: string;
  /** The meaning of `note` as a code, such as `purged` or `worker-died`. */
  reason?: StateReason;
  /** Set for a failed or lost job, which is resumed or restarted instead of rerun. */
  isJob?: true;
}

/** A task event in the compact form in which it is stored. */
export type Change = readonly [
  id: string,
  state: HistoryState,
  atMs: number,
  worker: string,
  /** With `isSuspended`, the change is no start, but the end of that worker's last run. `field` names its message. */
  facts?: TaskFacts & { readonly isSuspended?: true; readonly field?: string },
  /** Marks the start of a run that continues a suspended one. It is no fact, because facts are copied into the record. */
  cause?: 'woken',
];

/**
 * Maximum number of state changes kept per task. If a task keeps retrying, the first and the most recent ones are kept.
 */
export const MAX_STEPS = 60;

/** Time within which the events of different senders are assumed to overtake each other. */
const MAX_DELAY_MS = 2000;

/**
 * Applies a change to a task's record.
 * @param recordedAtMs - when the change was stored, on the clock of Redis
 */
export function applyChange(known: TaskRecord | undefined, change: Change, recordedAtMs = 0): TaskRecord {
  const [id, state, atMs, worker, facts] = change;
  const record = known ?? { id, state, atMs, worker: null, steps: [] };
  if (facts?.isSuspended === true) return suspend(record, change, recordedAtMs);
  const { exception, retries } = facts ?? {};
  const step: TaskStep = {
    state,
    atMs,
    worker,
    ...(exception !== undefined && { exception }),
    ...(retries !== undefined && { retries }),
  };
  const steps = withStep(record.steps, step, recordedAtMs - (record.recordedAtMs ?? 0) <= MAX_DELAY_MS);
  if (steps.length > MAX_STEPS) steps.splice(1, 1);
  const current = currentStep(steps) ?? step;
  // The facts of a step that arrived late, such as the error of an earlier attempt, do not replace newer ones.
  const isLatest = step === current || step === steps.at(-1);
  for (const field of ['name', 'queue'] as const) {
    const [before, after] = [record[field], facts?.[field]];
    if (before === undefined || after === undefined || before === after) continue;
    // The steps keep the value that the record does not.
    for (const [at, each] of steps.entries())
      if ((each === step) !== isLatest) steps[at] = { [field]: isLatest ? before : after, ...each };
  }
  Object.assign(record, isLatest ? facts : { ...facts, ...record });
  record.steps.splice(0, Infinity, ...steps);
  record.state = current.state;
  record.atMs = current.atMs;
  record.worker = current.state === 'PENDING' ? null : current.worker;
  record.recordedAtMs = recordedAtMs;
  if (record.state === 'SUCCESS' && record.exception !== undefined) {
    delete record.exception;
    delete record.traceback;
  }
  if (record.reason === 'suspended') explainSuspension(record);
  if (record.revokeReason !== undefined) explainRevoke(record);
  return record;
}

function suspend(record: TaskRecord, [, state, atMs, worker]: Change, recordedAtMs: number): TaskRecord {
  const { steps } = record;
  // The start may have left the history, or have been lost.
  if (steps.length === 0) steps.push({ state, atMs, worker });
  const at = steps.findLastIndex((step) => step.state === state && step.worker === worker);
  const start = steps[at];
  if (start !== undefined) steps[at] = { ...start, isSuspended: true };
  record.recordedAtMs = recordedAtMs;
  explainSuspension(record);
  return record;
}

function explainSuspension(record: TaskRecord): void {
  if (currentStep(record.steps)?.isSuspended === true) Object.assign(record, explained('suspended'));
  else if (record.reason === 'suspended') {
    delete record.reason;
    delete record.note;
  }
}

/** Returns true if a worker is running the task, as far as the history knows. */
export function isRunning({ state, reason }: Pick<TaskRecord, 'state' | 'reason'>): boolean {
  return state === 'STARTED' && reason !== 'suspended';
}

function explainRevoke(record: TaskRecord): void {
  if (record.state === 'REVOKED' && isRevokeReason(record.revokeReason)) {
    Object.assign(record, explained(record.revokeReason));
    return;
  }
  // These belong to an earlier call with the same id.
  delete record.revokeReason;
  delete record.reason;
  delete record.note;
}
