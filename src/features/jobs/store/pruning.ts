/**
 * Removes expired jobs from the job index (sorted sets of job ids, which have no TTL). Called by the job manager, by
 * workers that run jobs, and by the task `celery.cleanup_completed_jobs`.
 */
import type { Backend } from '../../../backend/backend.ts';
import { escapeGlob } from '../../../util/values/glob.ts';
import type { JobStore } from './store.ts';

/** Number of keys or ids per Redis call. */
export const PAGE_SIZE = 500;

export async function pruneIndex(store: JobStore, backend: Backend, signal?: AbortSignal): Promise<void> {
  const { keys, index } = store;
  const prune = async (set: string, latestMs: number, pick: (ids: string[]) => Promise<string[]>): Promise<void> => {
    for (let offset = 0; signal?.aborted !== true;) {
      const range = ['-inf', latestMs, 'LIMIT', offset, PAGE_SIZE] as const;
      const ids = (await store.redis.command('ZRANGEBYSCORE', set, ...range)) as string[];
      if (ids.length === 0) return;
      const expired = await pick(ids);
      await index.drop(expired, [set]);
      offset += ids.length - expired.length;
    }
  };
  await prune(keys.index('all'), Date.now(), (ids) => expiredOf(store, backend, ids));
  // Now remove the same ids from the sets that list jobs by type, user and task. An expired job's type, user and task
  // are no longer stored anywhere, so scan all these sets for old ids that are missing from the set of all jobs.
  const oldMs = Date.now() - keys.settings.metaSeconds * 1000;
  for (const by of ['type', 'user', 'task'] as const) {
    for await (const sets of keysWithPrefix(store, keys.index(by, ''), signal)) {
      for (const set of sets) await prune(set, oldMs, (ids) => index.unlisted(ids));
    }
  }
}

export async function* keysWithPrefix(
  { redis }: JobStore,
  prefix: string,
  signal?: AbortSignal,
): AsyncGenerator<string[], void, undefined> {
  let cursor = '0';
  do {
    const reply = await redis.command('SCAN', cursor, 'MATCH', `${escapeGlob(prefix)}*`, 'COUNT', PAGE_SIZE);
    const [next, found] = reply as [string, string[]];
    cursor = next;
    yield found;
  } while (cursor !== '0' && signal?.aborted !== true);
}

/**
 * Returns the ids of the expired jobs: those with no meta, no task state, and no message stored by a pause. For
 * finished jobs, also deletes the data that was kept for a restart.
 */
async function expiredOf(store: JobStore, backend: Backend, ids: readonly string[]): Promise<string[]> {
  const { keys, redis } = store;
  const counts = await redis.pipeline(
    ids.map((id) => ['EXISTS', keys.meta(id), keys.legacyMeta(id), backend.metas.key(id)] as const),
  );
  const missing = await store.read(ids.filter((_, i) => counts[i] === 0));
  const expired = missing.filter(({ meta, record }) => meta === null && record?.shelvedAt == null);
  const ended = expired.filter(({ record }) => record?.hasEnded === true);
  await store.delete(...ended.flatMap(({ id }) => [keys.record(id), keys.results(id)]));
  return expired.map(({ id }) => id);
}
