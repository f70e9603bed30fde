/** Forgets jobs that have ended: what is kept of them goes at once, and not when its time to live is over. */
import type { Backend } from '../backend/backend.ts';
import { indexEntry } from './ending.ts';
import { readStatus, type JobStatus } from './status.ts';
import { momentOf, type JobStore, type StoredJob } from './store.ts';

/** Jobs looked at in one go. */
const PAGE = 200;

export interface OldJobs {
  readonly statuses: readonly JobStatus[];
  /** Ended before then, Unix milliseconds. */
  readonly endedBeforeMs: number;
}

/** Deletes the keys first. If the process dies then, the next pruning removes the entry in the index. */
export async function forgetJob(store: JobStore, backend: Backend, { id, meta, record }: StoredJob): Promise<void> {
  const { keys } = store;
  const others = [
    keys.legacyMeta(id),
    keys.record(id),
    keys.checkpoint(id),
    keys.results(id),
    keys.pause(id),
    keys.log(id),
  ];
  // The message of a cancelled job may still wait, and would run without a mark.
  if (readStatus(meta?.status) === 'cancelled') await store.bury(id, record?.etaMs ?? null);
  else others.push(keys.meta(id));
  await store.delete(...others);
  await backend.forget(id);
  await store.index.dropEntry(indexEntry(id, meta ?? {}, 'completed'));
}

/** How many were forgotten. */
export async function forgetOldJobs(store: JobStore, backend: Backend, old: OldJobs): Promise<number> {
  let forgotten = 0;
  for (const status of old.statuses) {
    const set = store.keys.index('status', status);
    for (let offset = 0; ;) {
      // The index goes by creation, and nothing ends before it was created.
      const range = ['-inf', old.endedBeforeMs, 'LIMIT', offset, PAGE] as const;
      const ids = (await store.redis.command('ZRANGEBYSCORE', set, ...range)) as string[];
      if (ids.length === 0) break;
      const jobs = await store.read(ids);
      const ended = jobs.filter(({ meta, record }) => {
        const endedMs = momentOf(record?.endedAt ?? meta?.completed_at);
        const endedAs = record?.endedAs ?? readStatus(meta?.status);
        return endedAs === status && endedMs !== null && endedMs < old.endedBeforeMs;
      });
      for (const job of ended) await forgetJob(store, backend, job);
      forgotten += ended.length;
      offset += ids.length - ended.length;
    }
  }
  return forgotten;
}
