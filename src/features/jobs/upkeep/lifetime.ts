/**
 * The lifetime of a job. From its start to its end a job is *kept*: it is in the set `celeriac:jobs:kept`, and its record,
 * meta, checkpoint and journal have no TTL. So has each former id for as long as it leads to a job that can go on.
 *
 *   start, pause, value, resume     keep the job (lua/lifetime.lua). Later writes give a key a TTL only if the record has one
 *   the end                         gives the keys their TTL. A failed job stays in the set, because it can be resumed
 *   upkeep.ts                       checks each job in the set from time to time, and *releases* it if the end was skipped
 */
import type { Backend } from '../../../backend/backend.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript } from '../../../redis/scripting/script.ts';
import { ttlAfter, type JobKeys } from '../store/format/keys.ts';
import type { JobStatus } from '../store/format/status.ts';
import type { JobStore, StoredJob } from '../store/access/store.ts';
import { scanIds } from '../store/access/scan-ids.ts';

/** A job as a check has read it. `further` is the stored state of its task. */
export interface KeptJob extends StoredJob {
  /** Its score before that read. */
  readonly score: number;
}

interface Change {
  readonly job: KeptJob;
  readonly keys: readonly string[];
  /** 0 to keep the job. */
  readonly seconds: number;
}

const ADOPTION_PAGE = 250;

const CLAIM = defineScript({
  file: 'features/jobs/store/lua/job-claim-kept.lua',
  call: (keys: JobKeys, dueMs: number, count: number, nowMs: number) => ({
    keys: [keys.index('kept')],
    args: [dueMs, count, nowMs],
  }),
  reply: reply.list(reply.text),
});

const SET_LIFETIMES = defineScript({
  file: 'features/jobs/store/lua/job-set-lifetimes.lua',
  call: (keys: JobKeys, changes: readonly Change[]) => ({
    keys: [keys.index('kept'), ...changes.flatMap((change) => change.keys)],
    args: changes.flatMap((change) => [change.job.id, change.job.score, change.keys.length, change.seconds]),
  }),
  reply: reply.ignored,
});

export class KeptJobs {
  readonly #store: JobStore;
  readonly #backend: Backend;
  readonly #set: string;

  constructor(store: JobStore, backend: Backend) {
    this.#store = store;
    this.#backend = backend;
    this.#set = store.keys.index('kept');
  }

  async size(): Promise<number> {
    return Number(await this.#store.redis.command('ZCARD', this.#set));
  }

  /** Returns jobs that were last checked before `dueMs`. No other process gets them until they are due again. */
  async claim(dueMs: number, count: number): Promise<KeptJob[]> {
    const score = Date.now();
    const ids = await CLAIM.run(this.#store.redis, this.#store.keys, dueMs, count, score);
    return (await this.#store.read(ids, this.#backend.metas.key)).map((job) => ({ ...job, score }));
  }

  /** Returns those of the jobs that are kept. */
  async read(ids: readonly string[]): Promise<KeptJob[]> {
    const scores = (await this.#store.redis.command('ZMSCORE', this.#set, ...ids)) as (string | null)[];
    const jobs = await this.#store.read(ids, this.#backend.metas.key);
    return jobs.flatMap((job, i) => (scores[i] === null ? [] : { ...job, score: Number(scores[i]) }));
  }

  /** Adds jobs to the set, as last checked at `checkedMs`. Their check decides whether they keep their TTL. */
  async add(ids: readonly string[], checkedMs: number): Promise<void> {
    if (ids.length > 0)
      await this.#store.redis.command('ZADD', this.#set, 'NX', ...ids.flatMap((id) => [checkedMs, id]));
  }

  /** Adds all jobs with a status, because imports and the formats before 8 lack them. */
  async adopt(status: JobStatus, checkedMs: number, signal: AbortSignal): Promise<void> {
    const { redis, keys } = this.#store;
    for await (const ids of scanIds(redis, keys.index('status', status), ADOPTION_PAGE)) {
      signal.throwIfAborted();
      await this.add(ids, checkedMs);
    }
  }

  /** Removes the TTLs that a Python manager has set, or that a format before 8 has. */
  keep(jobs: readonly KeptJob[]): Promise<void> {
    const { keys } = this.#store;
    const keysOf = ({ id, record, isFlagged }: KeptJob): string[] => [
      keys.record(id),
      keys.meta(id),
      // Only the link to its successor is needed of a former id.
      ...(record?.resumedAs != null && record.isResumeSent ? [] : [keys.results(id), keys.checkpoint(id)]),
      ...(isFlagged && record?.instance == null ? [keys.pause(id)] : []),
    ];
    return this.#apply(jobs.map((job) => ({ job, keys: keysOf(job), seconds: 0 })));
  }

  /** Takes a job out of the set, and lets all its keys expire. */
  release(
    job: KeptJob,
    seconds = ttlAfter(job.record?.etaMs ?? null, this.#store.keys.settings.metaSeconds),
  ): Promise<void> {
    const { keys } = this.#store;
    const { id, record, meta } = job;
    // The keys of a Python worker's job were never kept, so a missing TTL is its owner's choice. Only celeriac writes a journal.
    if (record === null && meta !== null) return this.#apply([{ job, keys: [keys.results(id)], seconds }]);
    const own = [keys.record(id), keys.meta(id), keys.results(id), keys.checkpoint(id), keys.pause(id)];
    // The state PAUSED has no TTL. Any other state is governed by `result_expires`.
    const wasPaused = record?.hasEnded === false && (record.shelvedAt ?? record.resumedAs) !== null;
    return this.#apply([{ job, keys: wasPaused ? [...own, this.#backend.metas.key(id)] : own, seconds }]);
  }

  async #apply(changes: readonly Change[]): Promise<void> {
    if (changes.length > 0) await SET_LIFETIMES.run(this.#store.redis, this.#store.keys, changes);
  }
}
