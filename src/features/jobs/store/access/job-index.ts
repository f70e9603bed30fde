/**
 * The job index: sorted sets of job ids, scored by creation time. One set contains all jobs, and there is one set per
 * status, type, user and task. The index is derived data; the jobs' own keys are the source of truth.
 */
import type { RedisPort } from '../../../../redis/base/port.ts';
import { textOrNull } from '../../../../util/values/text-or-null.ts';
import type { JobKeys } from '../format/keys.ts';
import { parseTimestamp, userOf, type JobMeta } from '../format/meta.ts';
import { FORGET, INDEX, PAGE, type IndexEntry, type IndexCursor, type IndexWalk } from './scripts.ts';
import { JOB_STATUSES, type JobStatus } from '../format/status.ts';
import { WaitIndex } from './wait-index.ts';

export type { IndexEntry, IndexCursor };

/** The cursor for the first page, positioned before the newest job. */
export const FIRST_CURSOR: IndexCursor = { id: '', score: '+inf' };

export interface IndexPage {
  readonly found: readonly IndexCursor[];
  /** Cursor of the last job examined, or null if the end of the set was reached. */
  readonly last: IndexCursor | null;
}

export class JobIndex {
  readonly #redis: RedisPort;
  readonly #keys: JobKeys;

  constructor(redis: RedisPort, keys: JobKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** Adds jobs to the index, or updates the status under which they are indexed. */
  async put(entries: readonly IndexEntry[]): Promise<void> {
    if (entries.length > 0) await INDEX.run(this.#redis, this.#keys, entries);
    // A running job that is imported, or whose entry was lost, may be suspended, and then belongs in the sets of waits too.
    const running = entries.flatMap(({ id, status }) => (status === 'running' ? id : []));
    await new WaitIndex({ redis: this.#redis, keys: this.#keys }).sync(running);
  }

  /** Returns the ids that are missing from the set of all jobs, or from that of one user's jobs. */
  async unlisted(ids: readonly string[], userId?: string): Promise<string[]> {
    if (ids.length === 0) return [];
    const set = userId === undefined ? this.#keys.index('all') : this.#keys.index('user', userId);
    const scores = (await this.#redis.command('ZMSCORE', set, ...ids)) as (string | null)[];
    return ids.filter((_, i) => scores[i] === null);
  }

  /**
   * Removes jobs from the index.
   * @param extraSets - the sets by type, user or task from which to remove the ids as well
   */
  async drop(ids: readonly string[], extraSets: readonly string[] = []): Promise<void> {
    if (ids.length === 0) return;
    const keys = this.#keys;
    const byStatus = JOB_STATUSES.map((status) => keys.index('status', status));
    const sets = [keys.index('all'), keys.index('stopping'), ...byStatus, ...extraSets];
    await FORGET.run(this.#redis, [...new Set(sets)], ids);
  }

  /** Removes one job from all sets that contain it. */
  async dropEntry({ id, jobType, userId, taskName }: Omit<IndexEntry, 'status' | 'createdMs'>): Promise<void> {
    await this.drop([id], this.setsOf({ jobType, userId, taskName }));
  }

  /** Returns the keys of the sets that match the filters, or the set of all jobs if no filter is given. */
  setsOf(filter: {
    readonly [By in 'status' | 'jobType' | 'userId' | 'taskName']?: string | null | undefined;
  }): string[] {
    const keys = this.#keys;
    const sets = [
      ...(filter.status == null ? [] : [keys.index('status', filter.status)]),
      ...(filter.jobType == null ? [] : [keys.index('type', filter.jobType)]),
      ...(filter.userId == null ? [] : [keys.index('user', filter.userId)]),
      ...(filter.taskName == null ? [] : [keys.index('task', filter.taskName)]),
    ];
    return sets.length === 0 ? [keys.index('all')] : sets;
  }

  /** Returns one page of the ids that are in all given sets, newest first. */
  walk(sets: readonly string[], walk: IndexWalk): Promise<IndexPage> {
    return PAGE.run(this.#redis, sets, walk);
  }
}

export function indexEntry(id: string, meta: JobMeta, status: JobStatus): IndexEntry {
  return {
    id,
    createdMs: parseTimestamp(meta.created_at) ?? Date.now(),
    status,
    jobType: textOrNull(meta.job_type ?? meta.metadata?.['job_type']),
    userId: userOf(meta.user_id ?? meta.metadata?.['user_id']),
    taskName: textOrNull(meta.task_name),
  };
}
