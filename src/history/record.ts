/** Defines the history's record of a task, and builds that record from events. */

export const HISTORY_STATES = [
  'PENDING',
  'RECEIVED',
  'STARTED',
  'RETRY',
  'SUCCESS',
  'FAILURE',
  'REVOKED',
  'REJECTED',
] as const;

/** A Celery task state, derived from events in the same way as in Flower. */
export type HistoryState = (typeof HISTORY_STATES)[number];

/**
 * Details of a task. A field is absent if no event has reported it. Arguments and results are in Python's `repr`
 * format, with secrets masked.
 */
export interface TaskFacts {
  name?: string;
  /**
   * The task's queue. Events include it only if `task_send_sent_event` is enabled. It is always set for tasks that
   * failed on a celeriac worker.
   */
  queue?: string;
  args?: string;
  kwargs?: string;
  result?: string;
  exception?: string;
  traceback?: string;
  /** The task's run time, in seconds. */
  runtime?: number;
  retries?: number;
  eta?: string;
  rootId?: string;
  parentId?: string;
}

/** One state change of a task. */
export interface TaskStep {
  readonly state: HistoryState;
  /** Time of the state change, in Unix milliseconds. */
  readonly atMs: number;
  /** Node name of the worker. For PENDING, this is the name of the sender. */
  readonly worker: string;
  readonly exception?: string;
}

export interface TaskRecord extends TaskFacts {
  readonly id: string;
  state: HistoryState;
  /** Time at which the task entered its current state, in Unix milliseconds. */
  atMs: number;
  worker: string | null;
  /** The task's state changes, oldest first. */
  readonly steps: TaskStep[];
}

/** A task event in the compact form in which it is stored. */
export type Change = readonly [id: string, state: HistoryState, atMs: number, worker: string, facts?: TaskFacts];

/**
 * Maximum number of state changes kept per task. If a task keeps retrying, the first and the most recent ones are kept.
 */
const MAX_STEPS = 60;

/**
 * Applies a change to a task's record. Events from different senders can arrive in any order, so the event with the
 * latest timestamp determines the state.
 */
export function applyChange(known: TaskRecord | undefined, [id, state, atMs, worker, facts]: Change): TaskRecord {
  const record = known ?? { id, state: 'PENDING', atMs, worker: null, steps: [] };
  // The event with the latest timestamp sets the state, except that PENDING (`task-sent`) never replaces another state.
  // Its timestamp is not comparable: the sender's clock may be ahead of the worker's, and a retry emits `task-sent`
  // before its RETRY event.
  const isLatest = state === 'PENDING' ? record.steps.length === 0 : atMs >= record.atMs || record.state === 'PENDING';
  Object.assign(record, facts);
  if (isLatest) Object.assign(record, { state, atMs, worker: state === 'PENDING' ? null : worker });
  if (record.state === 'SUCCESS' && record.exception !== undefined) {
    delete record.exception;
    delete record.traceback;
  }
  const { steps } = record;
  const step =
    facts?.exception === undefined ? { state, atMs, worker } : { state, atMs, worker, exception: facts.exception };
  steps.splice(steps.findLastIndex((earlier) => earlier.atMs <= atMs) + 1, 0, step);
  if (steps.length > MAX_STEPS) steps.splice(1, 1);
  return record;
}
