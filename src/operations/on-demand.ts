/** The operations that locate tasks. Few programs need them, so they are loaded together at the first use. */
export { chordAwaiting, failLostPart, revokeLost, storedGroupIds } from './history/lost-part.ts';
export { lostRunOf } from './history/lost-run.ts';
export { StateChecker } from './history/state-checker.ts';
export { unrecordedTask, withStoredOutcome } from './history/stored-task.ts';
export { storedState } from './stored-state.ts';
export { why } from './why.ts';
export { workflow } from './workflow.ts';
