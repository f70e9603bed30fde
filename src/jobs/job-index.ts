/**
 * The index of jobs: sorted sets of ids by the moment of creation, one of all jobs and one for each status, type, user and
 * task. It follows what is stored of the jobs, which is the truth.
 */
import type { RedisPort } from '../redis/base/port.ts';
import type { JobKeys } from './keys.ts';
import { FORGET, INDEX, PAGE, type IndexEntry, type IndexPlace, type IndexWalk } from './scripts.ts';
import { JOB_STATUSES } from './status.ts';

export type { IndexEntry, IndexPlace };

/** Before the latest job. */
export const FIRST_PLACE: IndexPlace = { id: '', score: '+inf' };

export interface IndexPage {
  readonly found: readonly IndexPlace[];
  /** The last place looked at; null at the end of the set. */
  readonly last: IndexPlace | null;
}

export class JobIndex {
  readonly #redis: RedisPort;
  readonly #keys: JobKeys;

  constructor(redis: RedisPort, keys: JobKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** Adds jobs, or moves them to another status. */
  async put(entries: readonly IndexEntry[]): Promise<void> {
    if (entries.length > 0) await INDEX.run(this.#redis, this.#keys, entries);
  }

  /** The ids that are not in the set of all jobs. */
  async unlisted(ids: readonly string[]): Promise<string[]> {
    const scores = (await this.#redis.command('ZMSCORE', this.#keys.index('all'), ...ids)) as (string | null)[];
    return ids.filter((_, i) => scores[i] === null);
  }

  /** @param further - sets by type, user or task in which the ids were met. */
  async drop(ids: readonly string[], further: readonly string[] = []): Promise<void> {
    if (ids.length === 0) return;
    const keys = this.#keys;
    const byStatus = JOB_STATUSES.map((status) => keys.index('status', status));
    const sets = [keys.index('all'), keys.index('stopping'), ...byStatus, ...further];
    await FORGET.run(this.#redis, [...new Set(sets)], ids);
  }

  /** Takes one job out of all its sets. */
  async dropEntry({ id, jobType, userId, taskName }: Omit<IndexEntry, 'status' | 'createdMs'>): Promise<void> {
    await this.drop([id], this.setsOf({ jobType, userId, taskName }));
  }

  /** The sets for these filters; without a filter, the set of all jobs. */
  setsOf(asked: {
    readonly [By in 'status' | 'jobType' | 'userId' | 'taskName']?: string | null | undefined;
  }): string[] {
    const keys = this.#keys;
    const sets = [
      ...(asked.status == null ? [] : [keys.index('status', asked.status)]),
      ...(asked.jobType == null ? [] : [keys.index('type', asked.jobType)]),
      ...(asked.userId == null ? [] : [keys.index('user', asked.userId)]),
      ...(asked.taskName == null ? [] : [keys.index('task', asked.taskName)]),
    ];
    return sets.length === 0 ? [keys.index('all')] : sets;
  }

  /** Ids that are in all these sets, the latest first. */
  walk(sets: readonly string[], walk: IndexWalk): Promise<IndexPage> {
    return PAGE.run(this.#redis, sets, walk);
  }
}
