/**
 * Fails the chord of a part that was lost with its worker. The chord's body was in the part's message, so without a record
 * of the run, no later run can complete the chord. The part is counted as failed instead, as Celery does if a pool process dies.
 *
 * The last of the other parts then fails the body and calls its errbacks. If they have all finished, no message with
 * the body is left, and its failure can be stored only if an event has named it.
 */
import { randomUUID } from 'node:crypto';
import type { Backend } from '../../backend/backend.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { ChordError } from '../../canvas/follow-ups/chord-error.ts';
import { bodyOf } from '../../canvas/unsent-ids.ts';
import { TaskRevokedError } from '../../errors.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import { exceptionRepr, toWireException, type WireException } from '../../protocol/exceptions.ts';
import { FAILURE, REVOKED, SUCCESS } from '../../protocol/states.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { storedState, storedStates } from '../state/stored-state.ts';
import { recordedMessageOf } from './recorded-run.ts';

const WORKER_LOST: WireException = {
  exc_type: 'WorkerLostError',
  exc_message: ['Its worker died while it ran.'],
  exc_module: 'billiard.exceptions',
};

/** A revoke is urgent, so it waits at most this long for the result backend. */
const MAX_READ_MS = 1000;

export interface AwaitingChord {
  readonly groupId: string;
  /** Known only from the events of celeriac workers. */
  readonly bodyId: string | undefined;
}

/**
 * Returns the chord that waits for this task to be counted, or null if there is none.
 * @param storedGroupId - from the state STARTED, which is the only source for a task of a Python worker
 */
export async function chordAwaiting(
  ports: OperationsPorts,
  id: string,
  storedGroupId: string | null,
): Promise<AwaitingChord | null> {
  const [backend, past] = await Promise.all([ports.backend(), ports.past()]);
  const groupId = storedGroupId ?? past.task(id)?.groupId;
  // A plain group has no size. Neither has a chord that has ended, or whose results `chord_unlock` polls.
  if (groupId === undefined || !backend.isEnabled || (await backend.chords.size(groupId)) === null) return null;
  // The worker may have died just after it counted the part's result.
  const parts = await backend.chords.read(groupId);
  if (parts.some(({ taskId, state }) => taskId === id && state === SUCCESS)) return null;
  const named = Iterator.from(past.tasks()).find((task) => task.groupId === groupId && task.bodyId !== undefined);
  return { groupId, bodyId: named?.bodyId };
}

/** True if a chord waits for this lost task, and no message is left with which it could complete. */
export async function awaitsLostPart(ports: OperationsPorts, id: string): Promise<boolean> {
  const [recorded, { groupId }] = await Promise.all([recordedMessageOf(ports, id), storedState(ports, id)]);
  return recorded === null && (await chordAwaiting(ports, id, groupId)) !== null;
}

/** Can be repeated, also after an interruption. */
export async function failLostPart(
  ports: OperationsPorts,
  id: string,
  { groupId, bodyId }: AwaitingChord,
): Promise<void> {
  const [backend, token] = [await ports.backend(), randomUUID()];
  if (await countAsFailed(backend, { groupId, taskId: id, result: WORKER_LOST }, token)) {
    const { failure } = new ChordError(`Dependency ${id} raised ${exceptionRepr(WORKER_LOST)}`);
    if (bodyId !== undefined) await backend.store({ taskId: bodyId, state: FAILURE, result: failure });
    await backend.chords.end(groupId, token, 'failed');
  }
  await ports.flags.set('lost-part', id, groupId);
}

/** Call this before a revoke, because Celery 5.6 then overwrites the stored states. Never rejects. */
export async function storedGroupIds(
  ports: OperationsPorts,
  ids: readonly string[],
): Promise<Map<string, string | null>> {
  const groupIds = new Map<string, string | null>();
  const reading = storedStates(ports, ids).then((states) => {
    for (const [id, { groupId }] of states) groupIds.set(id, groupId);
  });
  await withTimeout(MAX_READ_MS, reading);
  return groupIds;
}

/** Ends a lost task as REVOKED, and fails its chord. Returns false if it has an outcome already, or is a job. */
export async function revokeLost(ports: OperationsPorts, id: string, formerGroupId: string | null): Promise<boolean> {
  const [backend, stored] = await Promise.all([ports.backend(), storedState(ports, id)]);
  if (stored.isJob || (stored.outcome !== null && stored.outcome !== REVOKED)) return false;
  const [groupId, parentId] = [stored.groupId ?? formerGroupId, stored.parentId];
  const recorded = await recordedMessageOf(ports, id);
  if (recorded !== null && !(await recorded.discard())) return false;
  if (recorded === null || !(await failCanvas(ports, recorded.envelope))) {
    const chord = await chordAwaiting(ports, id, groupId);
    if (chord !== null) await failLostPart(ports, id, chord);
  }
  const result = toWireException(new TaskRevokedError('revoked'));
  if (backend.isEnabled) await backend.store({ taskId: id, state: REVOKED, result, groupId, parentId });
  return true;
}

/** Fails the chord and the rest of the chain in a lost task's message. Returns false if this process cannot read them. */
async function failCanvas(ports: OperationsPorts, envelope: Envelope): Promise<boolean> {
  const [body, followUps] = await Promise.all([bodyOf(envelope, ports.config), ports.followUps()]);
  if (body === null || !followUps.backend.isEnabled) return false;
  const { id, group: groupId, groupIndex } = readHeaders(envelope);
  const task = { id, groupId, groupIndex, headers: envelope.headers, ...body.embed };
  await followCancelled(task, WORKER_LOST, followUps, FAILURE);
  return true;
}

/** Returns true if the caller has the chord's completion lock, and must end the chord. */
async function countAsFailed(
  { chords }: Backend,
  part: { readonly groupId: string; readonly taskId: string; readonly result: unknown },
  token: string,
): Promise<boolean> {
  const { groupId, taskId } = part;
  // django-db takes a part's outcome from its result, which a rerun resets. So the chord cannot be left to the others.
  if (chords.begin !== undefined) return chords.hold(groupId, token);
  const parts = await chords.read(groupId);
  // A part must not count twice. But if the chord is full, an earlier call was interrupted before it ended the chord.
  const isCounted = parts.some((each) => each.taskId === taskId);
  if (isCounted && parts.length < ((await chords.size(groupId)) ?? Infinity)) return false;
  return (await chords.add({ ...part, groupIndex: null, state: FAILURE }, token)) === 'complete';
}
