/** Celery has one state, REVOKED, for several ends of a task. These notes tell them apart from a plain revoke. */

export const PURGED_NOTE = 'Its queue was purged.';

const NOTES: ReadonlyMap<unknown, string> = new Map([
  ['expired', 'It expired before a worker started it.'],
  ['terminated', 'It was terminated while it ran.'],
  ['duplicate', 'It was dropped as a duplicate of a task with the same unique key.'],
  ['purged', PURGED_NOTE],
]);

/** @param reason - the argument of the stored `TaskRevokedError`, or the reason in an event */
export function revokeNote(reason: unknown): string | null {
  return NOTES.get(reason) ?? null;
}

export function isRevokeNote(note: string | null | undefined): note is string {
  return [...NOTES.values()].includes(note ?? '');
}
