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
  const parents = new ParentWatcher(result, backend, controller.signal);
  const failWith = (meta: TaskMeta): never => {
    seenReady.add(result);
    throw errorOf(meta);
  };
  const ownResult = own(signal === undefined ? controller.signal : AbortSignal.any([signal, controller.signal])).catch(
    async (error: unknown) => {
      // The wait for this result failed. If an earlier task of its chain or chord had already failed, throw that task's
      // error instead, because it is the root cause.
      const failed = await parents.alreadyFailed;
      if (failed === undefined) throw error;
      return failWith(failed);
    },
  );
  try {
    return await Promise.race([ownResult, parents.failed().then(failWith)]);
  } finally {
    controller.abort();
  }
}

class ParentWatcher {
  /** The earliest parent that had already failed when the wait began, if any. */
  readonly alreadyFailed: Promise<TaskMeta | undefined>;
  readonly #backend: Backend;
  readonly #signal: AbortSignal;
  /** Ids of the parents that have not finished. */
  #pendingIds: string[] = [];

  constructor(result: ResultBase, backend: Backend, signal: AbortSignal) {
    this.#backend = backend;
    this.#signal = signal;
    this.alreadyFailed = this.#fetchStates(ancestorIds(result));
  }

  /** Resolves when a parent fails. Stays pending if none does. */
  async failed(): Promise<TaskMeta> {
    const failed = await this.alreadyFailed;
    if (failed !== undefined) return failed;
    return new Promise((resolve) => {
      if (this.#signal.aborted || this.#pendingIds.length === 0) return;
      const stop = this.#backend.watch(this.#pendingIds, (meta) => {
        if (PROPAGATE_STATES.has(meta.status)) resolve(meta);
      });
      this.#signal.addEventListener('abort', stop, { once: true });
    });
  }

  async #fetchStates(ids: readonly string[]): Promise<TaskMeta | undefined> {
    let metas: (TaskMeta | Error)[];
    try {
      metas = await this.#backend.fetchMany(ids);
    } catch {
      // The parents' states could not be read, so carry on as if none had failed. The error is not lost: the caller
      // also waits for its own result on the same backend, and that wait reports it.
      return undefined;
    }
    this.#pendingIds = ids.filter((_, index) => !READY_STATES.has(statusOf(metas[index])));
    return metas.find((meta): meta is TaskMeta => PROPAGATE_STATES.has(statusOf(meta)));
  }
}

/** Treats an unreadable result as PENDING, because the task may still finish. */
function statusOf(meta: TaskMeta | Error | undefined): string {
  return meta === undefined || meta instanceof Error ? PENDING : meta.status;
}

function ancestorIds(result: ResultBase): string[] {
  const [, ...before] = lineageOf(result);
  return before.reverse().flatMap((each) => each.taskIds());
}
