/** Replaces the advice to rerun a task if it is a job, for which a rerun is refused. */
import { FAILURE } from '../../protocol/states.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { continueJobAdvice } from '../state/advice.ts';
import { savedWork } from '../state/saved-work.ts';
import { storedState } from '../state/stored-state.ts';
import type { Facts } from '../state/task-location.ts';

/** Returns null unless the task is a job that was lost, or has failed without a stored result. */
export async function jobAdvice(ports: OperationsPorts, facts: Facts): Promise<string | null> {
  const { taskId, place, taskState, state, resumedAs, restartedAs } = facts;
  const isLost = place === 'unknown' && taskState === 'LOST';
  const hasNoResult = place === 'ended' && taskState === FAILURE && state !== FAILURE;
  const hasSuccessor = resumedAs !== null || restartedAs !== undefined;
  if (!(isLost || hasNoResult) || hasSuccessor || !(await storedState(ports, taskId)).isJob) return null;
  return continueJobAdvice(taskId, { isLost, hasSavedWork: (await savedWork(ports, taskId)) !== null });
}
