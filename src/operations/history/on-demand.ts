/** The operations that locate tasks. Few programs need them, so they are loaded together at the first use. */
export { revokeLost, storedGroupIds } from '../rerun/lost-part.ts';
export { requeueTask, whyObsolete } from '../rerun/requeue.ts';
export { planRerun } from '../rerun/rerun-plan.ts';
export { rerun } from '../rerun/rerun.ts';
export { sendersOf } from '../rerun/senders.ts';
export { StateChecker } from '../state/reconcile.ts';
export { unrecordedTask, withStoredOutcome } from './stored-task.ts';
export { why } from '../why/why.ts';
export { workflow } from '../workflow/workflow.ts';
