/**
 * Completes a task without running it, by copying another task's outcome. Callers and follow-up tasks receive that
 * outcome.
 */
import type { Backend } from '../../backend/backend.ts';
import { isFollowed } from '../../canvas/follow-ups/followers.ts';
import { TaskRevokedError } from '../../errors.ts';
import { storedException, toWireException } from '../../protocol/exceptions.ts';
import type { ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import { FAILURE, REJECTED, REVOKED } from '../../protocol/states.ts';
import type { Request } from '../request/request.ts';
import type { FollowUps } from './follow-ups.ts';

export interface MirrorOutcomeOptions {
  readonly backend: Backend;
  readonly followUps: FollowUps;
  /** The task IDs under which the outcome is stored. Empty if results are ignored. */
  readonly ids: readonly string[];
}

/**
 * Stores the given outcome for the request and runs its canvas follow-ups. Safe to repeat, because follow-up tasks are
 * sent with the same IDs.
 */
export async function mirrorOutcome(
  request: Request,
  { status: state, result, traceback }: Pick<TaskMeta, 'status' | 'result' | 'traceback'>,
  { backend, followUps, ids }: MirrorOutcomeOptions,
): Promise<void> {
  const { id, headers, body } = request;
  const { group: groupId, groupIndex, parentId } = headers;
  const hasFailed = state === FAILURE || state === REJECTED;
  const hasSucceeded = !hasFailed && state !== REVOKED;
  let children: readonly ResultTuple[] | undefined = [];
  if (hasSucceeded && isFollowed(body.embed)) children = await followUps.sendFollowUps(request, result, undefined);
  const record = { state, result, traceback, groupId, parentId, children: children ?? [], endsCanvas: true };
  for (const taskId of ids) await backend.store({ ...record, taskId }, request.type.storeOptions);
  if (hasSucceeded) return followUps.count(request, state, result, children);
  const exception = storedException(result) ?? toWireException(new TaskRevokedError('revoked'));
  if (hasFailed) return followUps.fail(request, { exception, traceback }, ids.length > 0, children);
  const { chord, chain } = body.embed;
  await followUps.followCancelled({ id, groupId, groupIndex, chord, chain, headers: headers.custom }, exception);
}
