/** The operations that locate tasks. Few programs need them, so they are loaded together at the first use. */
export { chordAwaiting, failLostPart, revokeLost, storedGroupIds } from '../rerun/lost-part.ts';
export { lostRunOf } from '../rerun/lost-run.ts';
export { StateChecker } from '../state/reconcile.ts';
export { unrecordedTask, withStoredOutcome } from './stored-task.ts';
export { storedState } from '../state/stored-state.ts';
export { why } from '../why/why.ts';
export { workflow } from '../workflow/workflow.ts';
