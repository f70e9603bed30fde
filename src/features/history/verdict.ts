/**
 * A task's state with the reason for it. Code compares the reason, and people read the note. Both are stored, but
 * the first form of a verdict has only the note. Before you reword one, keep its stored wording for `reasonOfNote`.
 */
const NOTES = {
  stored: 'The result backend has this state.',
  listed: 'Its worker lists it.',
  'dead-letter': 'Its message is a dead letter.',
  'holder-died': 'Worker {worker} died. The message waits to be delivered again.',
  held: 'A worker holds its message.',
  suspended: 'It waits for another task, a time or a value, and uses no slot.',
  'retry-waits': 'The message of its next attempt waits.',
  queued: 'Its message is in its queue.',
  dequeued: 'Its message has left its queue, and waits to start.',
  'message-gone':
    'Its message is gone, and no outcome was recorded. It ran unrecorded, or was purged without a record.',
  'no-outcome': 'Its run on worker {worker} ended without an outcome, as after Ignore or replace.',
  'end-unrecorded': 'Worker {worker} no longer has it, and its end was not recorded.',
  'worker-silent': 'Worker {worker} does not reply: it is busy or dead.',
  'worker-stopped': 'Worker {worker} shut down without reporting an outcome.',
  'worker-gone': 'Worker {worker} has left, and no outcome was recorded.',
  'maybe-requeued': 'Worker {worker} died. The queues are too long to tell whether it was requeued.',
  'maybe-finished': 'Worker {worker} died. Whether the task had finished by then was not recorded.',
  'worker-died': 'Worker {worker} died while it ran the task, and no message is left.',
  resent: 'It was sent again.',
  resumed: 'It has failed, and was resumed as another job.',
  restarted: 'It has failed, and was restarted as another job.',
  'given-up': 'It was lost with its worker, and then revoked.',
  expired: 'It expired before a worker started it.',
  terminated: 'It was terminated while it ran.',
  duplicate: 'It was dropped as a duplicate of a task with the same unique key.',
  purged: 'Its queue was purged.',
  discarded: 'It has failed, and its dead letter was discarded.',
};

/** A code that says how a task's state is known, or why the task is REVOKED. */
export type StateReason = keyof typeof NOTES;

const PATTERNS = Object.entries(NOTES).map(([reason, note]) => [reason, ...note.split('{worker}')]);

export function explained(reason: StateReason, worker: string | null = null): { reason: StateReason; note: string } {
  return { reason, note: NOTES[reason].replace('{worker}', () => worker ?? '') };
}

/** Returns the reason of a note that was stored without one. */
export function reasonOfNote(note: string | null): StateReason | undefined {
  const found = PATTERNS.find(([, start = '', end = '']) => note?.startsWith(start) === true && note.endsWith(end));
  return found?.[0] as StateReason | undefined;
}

/**
 * Celery has one state, REVOKED, for several ends of a task. These reasons tell them apart from a plain revoke.
 * @param reason - a code, the argument of a stored `TaskRevokedError`, or the reason in an event
 */
export function isRevokeReason(reason: unknown): reason is 'expired' | 'terminated' | 'duplicate' | 'purged' {
  return reason === 'expired' || reason === 'terminated' || reason === 'duplicate' || reason === 'purged';
}

type Comparable = { readonly [Field in 'state' | 'worker' | 'reason']?: unknown };

export function isSameVerdict(one: Comparable, other: Comparable | undefined): boolean {
  return one.state === other?.state && one.reason === other?.reason && one.worker === other?.worker;
}
