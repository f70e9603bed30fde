/**
 * Watches the parents of an awaited result, because if a parent fails, the awaited task may never run.
 * Counterpart: AsyncResult._maybe_reraise_parent_error of celery/result.py, 5.6.3, which polls all parents every half
 * second. celeriac subscribes to them instead, as it does for the result itself.
 */
import type { Backend } from '../backend/backend.ts';
import type { TaskMeta } from '../protocol/result-meta.ts';
import { PENDING, PROPAGATE_STATES, READY_STATES } from '../protocol/states.ts';
import { lineageOf } from './lineage.ts';
import { seenReady, type ResultBase } from './result-base.ts';

export interface ParentWatchOptions<Value> {
  readonly backend: Backend;
  readonly signal: AbortSignal | undefined;
  /** Waits for the result itself. The signal aborts the wait when the result is no longer needed. */
  readonly own: (signal: AbortSignal) => Promise<Value>;
  /** Converts the metadata of a failed parent to an error. */
  readonly errorOf: (meta: TaskMeta) => unknown;
}

/** Returns the outcome of `own`, but rejects with a parent's error if a parent has failed or fails first. */
export async function unlessParentFails<Value>(
  result: ResultBase,
  { backend, signal, own, errorOf }: ParentWatchOptions<Value>,
): Promise<Value> {
  const controller = new AbortController();
  const parents = readParents(result, backend);
  const failWith = (meta: TaskMeta): never => {
    seenReady.add(result);
    throw errorOf(meta);
  };
  const ownResult = own(signal === undefined ? controller.signal : AbortSignal.any([signal, controller.signal])).catch(
    async (error: unknown) => {
      // The wait for this result failed. If an earlier task of its chain or chord had already failed, throw that task's
      // error instead, because it is the root cause.
      const { failed } = await parents;
      if (failed === undefined) throw error;
      return failWith(failed);
    },
  );
  try {
    return await Promise.race([ownResult, firstFailure(parents, backend, controller.signal).then(failWith)]);
  } finally {
    controller.abort();
  }
}

/** The parents when the wait begins: the earliest that has already failed, and the ids of the unfinished ones. */
interface Parents {
  readonly failed?: TaskMeta | undefined;
  readonly pendingIds: readonly string[];
}

async function readParents(result: ResultBase, backend: Backend): Promise<Parents> {
  const [, ...before] = lineageOf(result);
  const ids = before.reverse().flatMap((each) => each.taskIds());
  try {
    const metas = await backend.fetchMany(ids);
    const failed = metas.find((meta): meta is TaskMeta => PROPAGATE_STATES.has(statusOf(meta)));
    return { failed, pendingIds: ids.filter((_, index) => !READY_STATES.has(statusOf(metas[index]))) };
  } catch {
    // The parents' states could not be read, so carry on as if none had failed. The error is not lost: the caller
    // also waits for its own result on the same backend, and that wait reports it.
    return { pendingIds: [] };
  }
}

/** Resolves when a parent fails. Stays pending if none does. */
async function firstFailure(parents: Promise<Parents>, backend: Backend, signal: AbortSignal): Promise<TaskMeta> {
  const { failed, pendingIds } = await parents;
  if (failed !== undefined) return failed;
  return new Promise((resolve) => {
    if (signal.aborted || pendingIds.length === 0) return;
    const stop = backend.watch(pendingIds, (meta) => {
      if (PROPAGATE_STATES.has(meta.status)) resolve(meta);
    });
    signal.addEventListener('abort', stop, { once: true });
  });
}

/** Treats an unreadable result as PENDING, because the task may still finish. */
function statusOf(meta: TaskMeta | Error | undefined): string {
  return meta === undefined || meta instanceof Error ? PENDING : meta.status;
}
