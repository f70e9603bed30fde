/**
 * Completes a task without running it, by copying another task's outcome. Callers and follow-up tasks receive that
 * outcome.
 */
import type { Backend } from '../../backend/backend.ts';
import { isFollowed } from '../../canvas/follow-ups/followers.ts';
import { TaskRevokedError } from '../../errors.ts';
import { storedException, toWireException } from '../../protocol/exceptions.ts';
import type { ResultRecord, ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import { FAILURE, REJECTED, REVOKED } from '../../protocol/states.ts';
import type { Request } from '../request/request.ts';
import type { FollowUps } from './follow-ups.ts';

export interface MirrorOutcomeOptions {
  readonly backend: Backend;
  readonly followUps: FollowUps;
  /** False if results are ignored. */
  readonly isStored: boolean;
}

/**
 * Stores the given outcome for the request, runs its canvas follow-ups, and returns its record. Safe to repeat, because follow-up tasks are
 * sent with the same IDs.
 */
export async function mirrorOutcome(
  request: Request,
  { status: state, result, traceback }: Pick<TaskMeta, 'status' | 'result' | 'traceback'>,
  { backend, followUps, isStored }: MirrorOutcomeOptions,
): Promise<ResultRecord> {
  const { id, headers, body } = request;
  const { group: groupId, groupIndex, parentId } = headers;
  const hasFailed = state === FAILURE || state === REJECTED;
  const hasSucceeded = !hasFailed && state !== REVOKED;
  let children: readonly ResultTuple[] | undefined = [];
  if (hasSucceeded && isFollowed(body.embed)) children = await followUps.sendFollowUps(request, result, undefined);
  const record = {
    taskId: id,
    state,
    result,
    traceback,
    groupId,
    parentId,
    children: children ?? [],
    endsCanvas: true,
  };
  if (isStored) await backend.store(record, request.type.storeOptions);
  if (hasSucceeded) await followUps.count(request, state, result, children);
  else {
    const exception = storedException(result) ?? toWireException(new TaskRevokedError('revoked'));
    const task = { id, groupId, groupIndex, chord: body.embed.chord, chain: body.embed.chain, headers: headers.custom };
    if (hasFailed) await followUps.fail(request, { exception, traceback }, isStored, children);
    else await followUps.followCancelled(task, exception);
  }
  return record;
}
