/** Deletes the stored data of finished jobs immediately, instead of waiting for it to expire. */
import type { Backend } from '../../../../backend/backend.ts';
import { neededCalls } from '../access/children.ts';
import { lastSuccessor, series } from '../resumes/current-job.ts';
import { indexEntry } from '../access/job-index.ts';
import { isCancelled } from '../format/meta.ts';
import { oldestIds } from './pruning.ts';
import { readStatus, type JobStatus } from '../format/status.ts';
import { nowIso, parseTimestamp, type JobStore, type StoredJob } from '../access/store.ts';
import { scanIds } from '../access/scan-ids.ts';

/** Number of jobs that are read together, and deleted concurrently. */
const PAGE = 100;

export interface OldJobs {
  readonly statuses: readonly JobStatus[];
  /** Selects only jobs that finished before this time, in Unix milliseconds. */
  readonly endedBeforeMs: number;
  /** Deletes what the history has kept of a job's failure. */
  readonly eraseFailure: (id: string) => Promise<void>;
}

/**
 * Deletes a job's keys, then removes its id from the job index (the sorted sets used for listing). If the process dies
 * in between, `pruneIndex` removes the id later.
 */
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
  // A canceled job's message may still be queued, and workers learn of the cancellation from `job:meta:<id>`. Deleting
  // that key would let the job run, so replace it with a minimal one (a tombstone) that only says "cancelled".
  if (isCancelled(meta)) await store.writeTombstone(id, record?.etaMs ?? null, meta?.created_at ?? nowIso());
  else others.push(keys.meta(id));
  await store.delete(...others);
  await backend.forget(id);
  await store.index.dropEntry(indexEntry(id, meta ?? {}, 'completed'));
}

/** Deletes the finished jobs that match `old`, unless a job that can go on needs them. Returns the number of deleted jobs. */
export async function forgetOldJobs(store: JobStore, backend: Backend, old: OldJobs): Promise<number> {
  let needed: ReadonlySet<string> | undefined;
  let forgotten = 0;
  /** Deletes those of the jobs that nothing needs, and returns the others. */
  const forgetUnneeded = async (ended: readonly StoredJob[]): Promise<StoredJob[]> => {
    if (ended.length > 0) needed ??= await neededChildren(store);
    // All are checked before any is deleted, because the check of a former id reads its successors.
    const isSpared = await Promise.all(ended.map(async (job) => needed?.has(job.id) || leadsOn(store, job)));
    const unneeded = ended.filter((_, at) => !isSpared[at]);
    await Promise.all(unneeded.map((job) => old.eraseFailure(job.id).then(() => forgetJob(store, backend, job))));
    forgotten += unneeded.length;
    return ended.filter((_, at) => isSpared[at]);
  };
  for (const status of old.statuses) {
    const set = store.keys.index('status', status);
    const readEnded = async (ids: readonly string[]): Promise<StoredJob[]> =>
      (await store.read(ids)).filter(({ meta, record }) => {
        const endedMs = parseTimestamp(record?.endedAt ?? meta?.completed_at);
        const endedAs = record?.endedAs ?? readStatus(meta?.status);
        return endedAs === status && endedMs !== null && endedMs < old.endedBeforeMs;
      });
    const formerIds: string[] = [];
    for (let offset = 0; ;) {
      // The set is scored by creation time, not by finish time. A job that finished before the cutoff was also created
      // before it, so this range contains all candidates; their finish times are checked below.
      const ids = await oldestIds(store, set, old.endedBeforeMs, offset, PAGE);
      if (ids.length === 0) break;
      const ended = await readEnded(ids);
      const spared = await forgetUnneeded(ended);
      formerIds.push(...spared.filter(({ record }) => record?.resumedAs != null).map(({ id }) => id));
      offset += ids.length - ended.length + spared.length;
    }
    // A former id comes before its successor. If that has failed too, and has just been deleted, nothing needs the id.
    for (let from = 0; from < formerIds.length; from += PAGE)
      await forgetUnneeded(await readEnded(formerIds.slice(from, from + PAGE)));
  }
  return forgotten;
}

/**
 * Returns the children whose outcome a kept job would still take, and the jobs that continue them.
 *
 * Each check changes a job's rank in the set, so only ZSCAN is sure to return every job that stays in it. A job that joins
 * meanwhile has only new children, or those of its former id, which stays.
 */
async function neededChildren(store: JobStore): Promise<Set<string>> {
  const needed = new Set<string>();
  for await (const kept of scanIds(store.redis, store.keys.index('kept'), PAGE)) {
    const calls = await Promise.all(kept.map((id) => neededCalls(store, id)));
    const ids = calls.flatMap(({ open, failed }) => [...open, ...failed]);
    for (let from = 0; from < ids.length; from += PAGE) {
      // A step follows its failed child from one successor to the next, and so needs them all.
      const children = await store.read(ids.slice(from, from + PAGE));
      const jobs = await Promise.all(children.map((child) => series(store, child, 'successors and restarts')));
      for (const { id } of jobs.flat()) needed.add(id);
    }
  }
  return needed;
}

/** Returns true for a former id of a job that is unfinished, or has failed and can be resumed. */
async function leadsOn(store: JobStore, job: StoredJob): Promise<boolean> {
  if (job.record?.resumedAs == null) return false;
  const { id, record } = (await lastSuccessor(store, job)).last;
  // A successor has its progress before it has a record.
  return record === null ? store.hasProgress(id) : !record.hasEnded || record.endedAs === 'failed';
}
