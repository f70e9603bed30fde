/**
 * Counts the finished tasks of a chord's header. The last task to finish sends the body or marks it as failed.
 * Counterpart: on_chord_part_return of celery/backends/redis.py, 5.6.3.
 */
import { randomUUID } from 'node:crypto';
import type { ChordPart, AddPartReply } from '../../backend/chords.ts';
import { asSignature } from '../signature.ts';
import { BackendError } from '../../errors.ts';
import { exceptionRepr, storedException, toWireException, type WireException } from '../../protocol/exceptions.ts';
import { PROPAGATE_STATES } from '../../protocol/states.ts';
import { forwarded } from '../../protocol/forwarding.ts';
import { plainForm } from '../../protocol/serializers/verbatim.ts';
import { ChordError, raisedRepr } from './chord-error.ts';
import { failChord } from './failed-chord.ts';
import type { CountFailed } from './chain-tail.ts';
import { joinHeader, readHeader } from './join.ts';
import type { FollowUpPorts, HeaderTask } from './ports.ts';

/**
 * Runs `work` with the finished header task as the current task. It is a callback because only the task that completes
 * or fails the chord needs this.
 */
export type InTask = (work: () => Promise<void>) => Promise<unknown>;

/**
 * Counts a finished header task, whatever its final state, and completes the chord if it was the last one.
 *
 * @throws EncodeError if the task's result cannot be serialized.
 */
export async function countPart(
  task: HeaderTask,
  state: string,
  result: unknown,
  ports: FollowUpPorts,
  inTask: InTask = (work) => work(),
): Promise<void> {
  const { id: taskId, groupId, groupIndex, isRedelivered = false } = task;
  // A chord's finished tasks are counted in the result backend under the group id. Without either, there is nothing to
  // count, and Celery also returns silently.
  if (groupId === null || groupId === '' || !ports.backend.isEnabled) return;
  const token = randomUUID();
  let reply: AddPartReply;
  try {
    reply = await ports.backend.chords.add({ groupId, groupIndex, taskId, state, result, isRedelivered }, token);
  } catch (error) {
    if (!(error instanceof BackendError)) throw error;
    // A BackendError here means that the chord's counters in the backend are corrupt. The chord can never complete, so
    // mark its body as failed instead of leaving callers waiting.
    await inTask(() => fail(task, new ChordError(`Join error: ${reprOf(error)}`), ports));
    return endQuietly(groupId, token, ports);
  }
  if (reply === 'complete') await inTask(() => complete(task, groupId, token, ports));
}

/** Sends the chord's body, or marks it as failed. Called when all header tasks have finished. */
async function complete(task: HeaderTask, groupId: string, token: string, ports: FollowUpPorts): Promise<void> {
  const { chords } = ports.backend;
  let results: unknown;
  try {
    results = await readResults(groupId, ports);
  } catch (error) {
    if (!(await chords.hold(groupId, token))) return;
    const failure = error instanceof ChordError ? error : new ChordError(`Join error: ${reprOf(error)}`);
    await fail(task, failure, ports);
    return chords.end(groupId, token, 'failed');
  }
  // The counter says that all header tasks have finished, but some results are missing, so another worker counted one
  // task twice. Do not send the body yet. Release the lock that entitles this worker to send it, so that the task that
  // really finishes last can do so.
  if (results === undefined) return chords.end(groupId, token, 'released');
  // Counting the last header task gave this worker an expiring lock on sending the body. Check that it still owns that
  // lock. If not, the task may have been redelivered to another worker, and the body would be sent twice.
  if (!(await chords.hold(groupId, token))) return;
  try {
    await asSignature(forwarded(task.chord), ports.app).dispatch([results], {}, {});
  } catch (error) {
    await fail(task, new ChordError(`Callback error: ${reprOf(error)}`), ports);
  }
  return chords.end(groupId, token, 'sent');
}

/** Returns a function that reports a header task that never ran to its chord as failed. */
export function countFailed(ports: FollowUpPorts): CountFailed {
  return (task, { exception }) => countPart(task, 'FAILURE', exception, ports);
}

async function fail(task: HeaderTask, error: ChordError, ports: FollowUpPorts): Promise<void> {
  ports.logger.error(`Chord '${String(task.groupId)}' raised: ${error.repr}`, { task_id: task.id });
  await failChord(task.chord, error, { ...ports, countFailed: countFailed(ports) });
}

/**
 * Marks the chord as failed in Redis. This write may fail too if the chord's counters are corrupt, so its error is
 * logged instead of thrown.
 */
async function endQuietly(groupId: string, token: string, { backend, logger }: FollowUpPorts): Promise<void> {
  try {
    await backend.chords.end(groupId, token, 'failed');
  } catch (error) {
    logger.warn(`the final state of chord ${groupId} could not be recorded`, { error });
  }
}

/**
 * Returns the header results for the body, or undefined if some are missing.
 * @throws ChordError if a header task failed.
 */
async function readResults(groupId: string, ports: FollowUpPorts): Promise<unknown> {
  const { backend } = ports;
  // `chords.read` returns a flat list of results. If the header contains nested groups, the chord's sender also saved
  // the header's structure, so that the body can receive nested lists. Load that structure, if there is one.
  const saved = backend.chords.begin === undefined ? await backend.groups.restore(groupId) : null;
  const header = saved === null ? null : readHeader(saved, ports);
  const parts = await backend.chords.read(groupId);
  const size = await backend.chords.size(groupId);
  // Check that every header task has a result. The stored chord size alone is not reliable: when a chain in the header
  // reaches a group, a Python worker overwrites it with that group's size, which may be smaller. So also count the
  // tasks in the saved header.
  if (parts.length < Math.max(size ?? 0, header?.taskIds().length ?? 0)) return undefined;
  if (header !== null) return joinHeader(header, ports);
  const failed = parts.find(({ state }) => PROPAGATE_STATES.has(state));
  if (failed !== undefined) throw dependencyError(plainForm(failed));
  return parts.map(({ result }) => result);
}

function dependencyError({ taskId, result }: ChordPart): ChordError {
  const cause: WireException = storedException(result) ?? {
    exc_type: 'Exception',
    exc_message: [result],
    exc_module: 'builtins',
  };
  return new ChordError(`Dependency ${taskId} raised ${raisedRepr(cause)}`, cause);
}

function reprOf(error: unknown): string {
  return exceptionRepr(toWireException(error));
}
