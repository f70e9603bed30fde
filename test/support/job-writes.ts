/** Puts jobs into states that a worker or an interrupted manager leaves, without running one. */
import type { Shelving } from '../../src/features/jobs/store/access/actions.ts';
import type { JobStore } from '../../src/features/jobs/store/access/store.ts';

/** Completes the pause of a job, as the worker that receives its message does. */
export async function shelve(store: JobStore, id: string, checkpoint: unknown = null): Promise<Shelving | null> {
  const message = await store.message(id);
  if (message === null) throw new Error('no message is kept');
  return store.actions.shelve(await store.actions.inspect(id), { message, checkpoint, progress: null, fields: {} });
}

/** Leaves a paused job as a manager of 1.4.6 does that dies after it has named the successor. */
export async function nameSuccessorOnly(
  { redis, keys }: JobStore,
  id: string,
  next: string,
  takesProgress: boolean,
): Promise<void> {
  await redis.transaction([
    ['HSET', keys.record(id), 'resumed_as', next],
    ['HDEL', keys.record(id), 'held_at'],
    ['DEL', keys.pause(id)],
    takesProgress ? ['COPY', keys.checkpoint(id), keys.checkpoint(next)] : ['HSET', keys.record(id), 'restarts', '1'],
  ]);
}
