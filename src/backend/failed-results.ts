/**
 * Resets results to PENDING for a rerun or a resume, so that callers wait for the new run. The reset happens before the message is
 * sent, because afterward it could overwrite the new result.
 */
import type { Backend } from './backend.ts';
import type { ExtendedMeta, ResultRecord, TaskMeta } from '../protocol/result-meta.ts';
import { FAILURE, PENDING } from '../protocol/states.ts';
import { textOrNull } from '../util/values/text-or-null.ts';

const AS_PENDING = { state: PENDING, result: null, traceback: null, children: [], dateDone: null };

/** The failures that are stored for a task, and for the tasks that failed along with it. */
export class FailedResults {
  readonly #backend: Backend;
  readonly #records: readonly ResultRecord[];

  private constructor(backend: Backend, records: readonly ResultRecord[]) {
    this.#backend = backend;
    this.#records = records;
  }

  /**
   * Reads the results of these tasks. A result that cannot be decoded is deleted, which also makes it PENDING.
   * @param staleState - the state that the first task has left without storing its end, which counts as a failure
   */
  static async read(backend: Backend, taskIds: readonly string[], staleState?: string): Promise<FailedResults> {
    const metas = backend.isEnabled ? await backend.fetchMany(taskIds) : [];
    const records: ResultRecord[] = [];
    for (const [at, taskId] of taskIds.entries()) {
      const meta = metas[at];
      if (meta instanceof Error) await backend.forget(taskId);
      else if (meta !== undefined && (meta.status === FAILURE || (at === 0 && meta.status === staleState)))
        records.push(recordOf(taskId, meta));
    }
    return new FailedResults(backend, records);
  }

  /** An extended result keeps its arguments, because it may be their only copy. */
  async reset(): Promise<void> {
    // Wait for every write, so that none can land after `restore`.
    const writes = await Promise.allSettled(
      this.#records.map((record) => this.#backend.store({ ...record, ...AS_PENDING })),
    );
    const failed = writes.find((write) => write.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  }

  /** Stores the failures again, after a rerun that was certainly not sent. Never rejects. */
  async restore(): Promise<void> {
    await Promise.allSettled(this.#records.map((record) => this.#backend.store(record, { onlyIfWaiting: true })));
  }
}

function recordOf(taskId: string, { status, extra, ...meta }: TaskMeta): ResultRecord {
  return { ...meta, taskId, state: status, ...('name' in extra ? { extended: extendedOf(extra) } : {}) };
}

function extendedOf(extra: TaskMeta['extra']): ExtendedMeta {
  const { name, args, kwargs, worker, retries, queue, stamped_headers: stamped, ...stamps } = extra;
  return {
    name: textOrNull(name),
    args,
    kwargs,
    worker: textOrNull(worker),
    retries: typeof retries === 'number' ? retries : null,
    queue: textOrNull(queue),
    stampedHeaders: Array.isArray(stamped) ? stamped.map(String) : null,
    stamps,
    wasStored: true,
  };
}
