/**
 * The `celery.chord_unlock` task, which polls until all header tasks have finished and then sends the chord's body. It
 * is sent by producers whose result backend has no chord counters; the Redis backend does not need it.
 * Counterpart: celery/app/builtins.py, 5.6.3.
 */
import { asSignature, type SignatureLike } from '../canvas/signature.ts';
import { ChordError } from '../canvas/follow-ups/chord-error.ts';
import { countFailed } from '../canvas/follow-ups/chord-parts.ts';
import { failChord } from '../canvas/follow-ups/failed-chord.ts';
import { headerValues } from '../canvas/follow-ups/join.ts';
import type { FollowUpPorts } from '../canvas/follow-ups/ports.ts';
import { BackendError, TimeoutError } from '../errors.ts';
import { exceptionRepr, toWireException } from '../protocol/exceptions.ts';
import type { TaskMeta } from '../protocol/result-meta.ts';
import { FAILURE, READY_STATES } from '../protocol/states.ts';
import { forwarded } from '../protocol/forwarding.ts';
import { loadsVerbatim } from '../protocol/serializers/verbatim.ts';
import { GroupResult } from '../results/group-result.ts';
import { resultFromTuple } from '../results/read-tuple.ts';
import type { ResultBase } from '../results/result-base.ts';
import type { TaskContext } from '../tasks/context/context.ts';

export interface ChordToUnlock {
  readonly groupId: string;
  readonly callback: SignatureLike;
  /** Polling interval in seconds. */
  readonly interval: number;
  readonly maxRetries: number | null;
  /** The result tuples of the header tasks. */
  readonly results: readonly unknown[];
}

/**
 * Sends the chord's body if all header tasks succeeded, or fails the chord if one failed or has a result that cannot be
 * read. @throws Retry while a header task is unfinished.
 */
export async function unlockChord(task: TaskContext, chord: ChordToUnlock, ports: FollowUpPorts): Promise<void> {
  const { groupId, callback, interval, maxRetries, results } = chord;
  const { app, backend } = ports;
  const resultPorts = app.canvas.results;
  const header = new GroupResult(
    groupId,
    results.map((tuple) => resultFromTuple(tuple, resultPorts)),
    resultPorts,
  );
  const retryOptions = { countdown: interval, ...(maxRetries === null ? {} : { maxRetries }) };
  const fail = (error: ChordError): Promise<void> =>
    failChord(callback, error, { ...ports, countFailed: countFailed(ports) });
  const taskIds = header.taskIds();
  let metas: (TaskMeta | Error)[];
  try {
    metas = await backend.fetchMany(taskIds, loadsVerbatim);
  } catch (exc) {
    throw task.retry({ exc, ...retryOptions });
  }
  // A stored value that cannot be decoded stays that way, so waiting would never end. Differs from Celery, which retries.
  if (!metas.every((meta) => meta instanceof Error || READY_STATES.has(meta.status))) throw task.retry(retryOptions);
  const unreadable = metas.find((meta) => meta instanceof Error);
  if (unreadable !== undefined) {
    const taskId = taskIds[metas.indexOf(unreadable)];
    const error = new ChordError(`Join error: the result of task ${taskId} cannot be read: ${unreadable.message}`);
    ports.logger.error(`Chord '${groupId}' raised: ${error.repr}`);
    return fail(error);
  }
  let values: unknown;
  try {
    values = await headerValues(header, app);
  } catch (error) {
    const cause = toWireException(error);
    const culprit = firstFailed(header.results, new Map(taskIds.map((id, at) => [id, metas[at] as TaskMeta])));
    // All header tasks have finished, yet reading their results threw. If no failed task (`culprit`) is found and the
    // error is a timeout or a backend error, the result backend is at fault. Retry later instead of failing the chord.
    const isOutage = culprit === null && (error instanceof TimeoutError || error instanceof BackendError);
    if (isOutage) throw task.retry({ exc: error, ...retryOptions });
    const text = exceptionRepr(cause);
    return fail(new ChordError(culprit === null ? text : `Dependency ${culprit} raised ${text}`, cause));
  }
  try {
    await asSignature(forwarded(callback), app).dispatch([values], {}, {});
  } catch (error) {
    const cause = toWireException(error);
    await fail(new ChordError(`Callback error: ${exceptionRepr(cause)}`, cause));
  }
}

function firstFailed(results: readonly ResultBase[], metas: ReadonlyMap<string, TaskMeta>): string | null {
  return results.find((result) => result.taskIds().some((id) => metas.get(id)?.status === FAILURE))?.id ?? null;
}
