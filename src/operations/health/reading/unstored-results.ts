/** Finds the calls that have ended without storing a result, although a suspended task waits for it. */
import type { Backend } from '../../../backend/backend.ts';
import type { TaskRecord } from '../../../features/history/record.ts';
import { openCalls } from '../../../features/jobs/store/children.ts';
import type { JobStore } from '../../../features/jobs/store/store.ts';
import { PENDING } from '../../../protocol/states.ts';
import type { UnstoredResult } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

export interface ResultPorts {
  readonly backend: Backend;
  readonly journals: Pick<JobStore, 'redis' | 'keys'>;
}

const MAX_READ_CHILDREN = 500;
/** A parent may also have sent tasks that it does not wait for, so the calls of this many are read to confirm it. */
const MAX_CONFIRMED_PARENTS = 10;

/** Takes no command unless a child of a suspended task has ended. */
export async function readUnstoredResults(
  open: () => Promise<ResultPorts>,
  tasks: readonly TaskRecord[],
): Promise<UnstoredResult[]> {
  const suspended = new Set(tasks.flatMap(({ id, reason }) => (reason === 'suspended' ? id : [])));
  const ended = tasks
    .flatMap(({ id, name = 'unknown', parentId = '', state, recordedAtMs: atMs = Infinity }) => {
      const hasEnded = (state === 'SUCCESS' || state === 'FAILURE') && Date.now() - atMs >= THRESHOLDS.resultMs;
      return hasEnded && suspended.has(parentId) ? [{ id, name, parentId, atMs }] : [];
    })
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, MAX_READ_CHILDREN);
  if (ended.length === 0) return [];
  const { backend, journals } = await open();
  const metas = await backend.fetchMany(ended.map(({ id }) => id));
  const unstored = ended.filter((_, at) => !(metas[at] instanceof Error) && metas[at]?.status === PENDING);
  const parents = [...new Set(unstored.map(({ parentId }) => parentId))].slice(0, MAX_CONFIRMED_PARENTS);
  const calls = await Promise.all(parents.map((id) => openCalls(journals, id)));
  const awaited = new Set(calls.flat().map(({ id }) => id));
  return unstored.filter(({ id }) => awaited.has(id));
}
