/**
 * Resets a task's state to PENDING for a rerun, so that callers wait for the new run. The reset happens before the
 * message is sent, because afterward it could overwrite the new result.
 */
import type { Backend } from '../../backend/backend.ts';
import type { ExtendedMeta, ResultRecord, TaskMeta } from '../../protocol/result-meta.ts';
import { PENDING } from '../../protocol/states.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';

/**
 * Resets the tasks to PENDING and calls `send`. If `send` rejects, their previous states are restored. An extended
 * result keeps its arguments throughout, because it may be their only copy.
 */
export async function withPendingState(
  backend: Backend,
  taskIds: readonly string[],
  send: () => Promise<unknown>,
): Promise<void> {
  const metas = backend.isEnabled ? await backend.fetchMany(taskIds) : [];
  const records: ResultRecord[] = [];
  for (const [at, taskId] of taskIds.entries()) {
    const meta = metas[at];
    if (meta instanceof Error) await backend.forget(taskId);
    else if (meta !== undefined && meta.status !== PENDING) records.push(recordOf(taskId, meta));
  }
  const pending = { state: PENDING, result: null, traceback: null, children: [], dateDone: null };
  try {
    await Promise.all(records.map((record) => backend.store({ ...record, ...pending })));
    await send();
  } catch (error) {
    // The rerun failed to start, so put the old states back. But if only Redis's reply was lost, the message was sent
    // and the task may be running. `onlyIfWaiting` keeps this write from overwriting a state that such a run has
    // stored.
    await Promise.allSettled(records.map((record) => backend.store(record, { onlyIfWaiting: true })));
    throw error;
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
