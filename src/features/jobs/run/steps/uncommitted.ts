/** Warns of work that counts as finished, while the transaction that holds it can still be rolled back. */
import { warnOnce } from '../../../../log/warn-once.ts';
import type { TaskContext } from '../../../../tasks/context/context.ts';

/** Call this when the function of a step or item has returned. @param step - undefined for an item */
export function warnIfUncommitted(task: TaskContext, step?: string): void {
  const resource = task.resources?.uncommitted;
  // A direct call has no next run.
  if (resource === undefined || task.request.calledDirectly) return;
  const kind = step === undefined ? 'item' : 'step';
  warnOnce(
    task,
    `${step === undefined ? 'an item' : `step "${step}"`} has finished while ${resource} is not committed. A wait, retry, pause or crash would roll back what the ${kind} has written there, but not run it again. Begin and commit a transaction inside one ${kind}`,
    'uncommitted work',
  );
}
