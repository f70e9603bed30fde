/**
 * No state overwrites a stored SUCCESS, as in Celery. So a job that is sent again after its success would pass for completed
 * while it waits, and could be neither answered nor cancelled. A call that ends without a wait leaves the earlier result.
 */
import type { ResultRecord, TaskMeta } from '../../../protocol/result-meta.ts';
import { STARTED } from '../../../protocol/states.ts';
import { parseTimestamp } from '../store/format/meta.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { WorkerFinishPorts } from './finish-stored.ts';

type Ports = Pick<WorkerFinishPorts, 'backend' | 'store'> & { readonly nodename: string };

/** Returns the state STARTED of a task that waits, and so has no process of its own. */
export function startedState(taskId: string, hostname: string): ResultRecord {
  return { taskId, state: STARTED, result: { pid: process.pid, hostname }, traceback: null };
}

/** Replaces the success of an earlier call with STARTED. A worker that has taken over this call keeps its result. */
export async function dropEarlierSuccess(
  { id, startedAt }: Request,
  { dateDone }: TaskMeta,
  ports: Ports,
): Promise<void> {
  const { backend, nodename, store } = ports;
  if ((parseTimestamp(dateDone) ?? Infinity) > (startedAt ?? 0) * 1000) return;
  const { record } = await store.readOne(id);
  if (record === null || record.hasEnded || record.isSucceeding) return;
  await backend.forget(id);
  await backend.store(startedState(id, nodename));
}
