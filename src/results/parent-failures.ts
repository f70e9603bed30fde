/**
 * What ran before a result: where it fails, nobody may ever run the task whose result is awaited.
 * Counterpart: AsyncResult._maybe_reraise_parent_error of celery/result.py, 5.6.3, which looks at all of them each half a
 * second; here their ends are heard as that of the result itself.
 */
import type { Backend } from '../backend/backend.ts';
import type { TaskMeta } from '../protocol/result-meta.ts';
import { PENDING, PROPAGATE_STATES, READY_STATES } from '../protocol/states.ts';
import { lineageOf } from './lineage.ts';
import type { ResultBase } from './result-base.ts';

export interface WaitAmidParents<Value> {
  readonly backend: Backend;
  readonly signal: AbortSignal | undefined;
  /** Waits for the result itself, until the signal says that nobody needs it any more. */
  readonly own: (signal: AbortSignal) => Promise<Value>;
  /** The error of a parent that has failed. */
  readonly errorOf: (meta: TaskMeta) => unknown;
}

/** Settles as `own` does, unless something before the result fails first, or has. */
export async function unlessParentFails<Value>(
  result: ResultBase,
  { backend, signal, own, errorOf }: WaitAmidParents<Value>,
): Promise<Value> {
  const over = new AbortController();
  const parents = new Parents(result, backend, over.signal);
  const alone = own(signal === undefined ? over.signal : AbortSignal.any([signal, over.signal])).catch(
    async (error: unknown) => {
      // Of two failures, the earlier is the cause of the other.
      const failed = await parents.failedBefore;
      throw failed === undefined ? error : errorOf(failed);
    },
  );
  try {
    return await Promise.race([
      alone,
      parents.failed().then((meta) => {
        throw errorOf(meta);
      }),
    ]);
  } finally {
    over.abort();
  }
}

class Parents {
  /** The first that ran, of those that have failed already. */
  readonly failedBefore: Promise<TaskMeta | undefined>;
  readonly #backend: Backend;
  readonly #signal: AbortSignal;
  /** Those that have not ended. */
  #open: string[] = [];

  constructor(result: ResultBase, backend: Backend, signal: AbortSignal) {
    this.#backend = backend;
    this.#signal = signal;
    this.failedBefore = this.#look(idsBefore(result));
  }

  /** Settles when one fails; never, where none does. */
  async failed(): Promise<TaskMeta> {
    const failed = await this.failedBefore;
    if (failed !== undefined) return failed;
    return new Promise((resolve) => {
      if (this.#signal.aborted || this.#open.length === 0) return;
      const stop = this.#backend.watch(this.#open, (meta) => {
        if (PROPAGATE_STATES.has(meta.status)) resolve(meta);
      });
      this.#signal.addEventListener('abort', stop, { once: true });
    });
  }

  async #look(ids: readonly string[]): Promise<TaskMeta | undefined> {
    let metas: (TaskMeta | Error)[];
    try {
      metas = await this.#backend.fetchMany(ids);
    } catch {
      // Whoever waits for the result itself hears of that too.
      return undefined;
    }
    this.#open = ids.filter((_, index) => !READY_STATES.has(statusOf(metas[index])));
    return metas.find((meta): meta is TaskMeta => PROPAGATE_STATES.has(statusOf(meta)));
  }
}

/** What can't be read may still end. */
function statusOf(meta: TaskMeta | Error | undefined): string {
  return meta === undefined || meta instanceof Error ? PENDING : meta.status;
}

function idsBefore(result: ResultBase): string[] {
  const [, ...before] = lineageOf(result);
  return before.reverse().flatMap((each) => each.taskIds());
}
