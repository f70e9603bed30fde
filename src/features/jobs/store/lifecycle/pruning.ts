/**
 * Removes expired jobs from the job index (sorted sets of job ids, which have no TTL). Called by the job manager, by
 * workers that run jobs, and by the task `celery.cleanup_completed_jobs`.
 */
import type { Backend } from '../../../../backend/backend.ts';
import { sizes } from '../../../../broker/places/count.ts';
import type { Size } from '../../../../broker/places/scripts.ts';
import { escapeGlob } from '../../../../util/values/glob.ts';
import type { JobStore } from '../access/store.ts';

/** Number of keys or ids per Redis call. */
export const PAGE_SIZE = 500;
const SCAN_COUNT = 1000;

/** Returns the number of commands that the search for expired jobs took, without those that removed them. */
export async function pruneIndex(
  store: JobStore,
  backend: Backend,
  signal?: AbortSignal,
  pageSize = PAGE_SIZE,
): Promise<number> {
  const { keys, index } = store;
  let commands = 0;
  const prune = async (set: string, latestMs: number, pick: (ids: string[]) => Promise<string[]>): Promise<void> => {
    for (let offset = 0; signal?.aborted !== true;) {
      const ids = await oldestIds(store, set, latestMs, offset, pageSize);
      commands += ids.length === 0 ? 1 : 2;
      if (ids.length === 0) return;
      const expired = await pick(ids);
      await index.drop(expired, [set]);
      offset += ids.length - expired.length;
    }
  };
  await prune(keys.index('all'), Date.now(), (ids) => expiredOf(store, backend, ids));
  // Now remove the same ids from the sets that list jobs by type, user, task and wait. These facts of an expired job
  // are no longer stored anywhere, so scan all these sets for old ids that are missing from the set of all jobs.
  const oldMs = Date.now() - keys.settings.metaSeconds * 1000;
  const prefixes = (['type', 'user', 'task', 'waits', 'step'] as const).map((by) => keys.index(by, ''));
  for await (const sets of keysWithPrefixes(store, prefixes, signal)) {
    commands += 1;
    for (const set of sets) await prune(set, oldMs, (ids) => index.unlisted(ids));
  }
  return commands;
}

/** Returns a page of the ids that were created until `latestMs`. It reads by rank, because `LIMIT` walks past each skipped id. */
export async function oldestIds(
  { redis }: JobStore,
  set: string,
  latestMs: number,
  offset: number,
  count: number,
): Promise<string[]> {
  const flat = (await redis.command('ZRANGE', set, offset, offset + count - 1, 'WITHSCORES')) as string[];
  return flat.filter((_, i) => i % 2 === 0 && Number(flat[i + 1]) <= latestMs);
}

/** Scans the database once, and yields for each command the keys that have one of the prefixes. */
export async function* keysWithPrefixes(
  { redis }: JobStore,
  prefixes: readonly string[],
  signal?: AbortSignal,
): AsyncGenerator<string[], void, undefined> {
  const common = Array.from(prefixes[0] ?? '');
  while (!prefixes.every((prefix) => prefix.startsWith(common.join('')))) common.pop();
  const pattern = `${escapeGlob(common.join(''))}*`;
  let cursor = '0';
  do {
    const reply = await redis.command('SCAN', cursor, 'MATCH', pattern, 'COUNT', SCAN_COUNT);
    const [next, found] = reply as [string, string[]];
    cursor = next;
    yield found.filter((key) => prefixes.some((prefix) => key.startsWith(prefix)));
  } while (cursor !== '0' && signal?.aborted !== true);
}

/**
 * Returns the ids of the expired jobs: those with no meta, no task state, and no message stored by a pause. For
 * finished jobs, also deletes the data that was kept for a restart.
 */
async function expiredOf(store: JobStore, backend: Backend, ids: readonly string[]): Promise<string[]> {
  const { keys, redis } = store;
  const counts = await sizes(
    redis,
    ids.flatMap((id) =>
      [keys.meta(id), keys.legacyMeta(id), backend.metas.key(id)].map((key): Size => ['EXISTS', key]),
    ),
  );
  const missing = await store.read(ids.filter((_, i) => !counts.slice(3 * i, 3 * i + 3).includes(1)));
  const expired = missing.filter(({ meta, record }) => meta === null && record?.shelvedAt == null);
  const ended = expired.filter(({ record }) => record?.hasEnded === true);
  await store.delete(...ended.flatMap(({ id }) => [keys.record(id), keys.results(id)]));
  return expired.map(({ id }) => id);
}
