/**
 * The part of the job index that finds suspended jobs by their waits. The scripts that suspend, start, shelve and end a job
 * keep it up to date (lua/index-waits.lua). Workers of release 1.2.0 do not, so a list repairs it in both directions.
 */
import { WAIT_KINDS, type WaitingStep } from '../../../../protocol/waits.ts';
import type { RedisPort } from '../../../../redis/base/port.ts';
import * as reply from '../../../../redis/scripting/reply.ts';
import { defineScript } from '../../../../redis/scripting/script.ts';
import type { JobKeys } from '../format/keys.ts';

export interface WaitFilter {
  readonly waitsFor?: WaitingStep['kind'] | undefined;
  readonly waitingStep?: string | undefined;
}

/** Jobs per call. The script blocks Redis for a few milliseconds. */
const SCAN_COUNT = 1000;
/** After a scan, the next one for that set waits this long for each job. They then take less than 1% of Redis' time. */
const PAUSE_MS_PER_JOB = 1;

const ADD_WAITS = defineScript({
  file: 'features/jobs/store/lua/job-add-waits.lua',
  call: (keys: JobKeys, set: string, rank: number, text: string) => ({
    keys: [keys.indexPrefix, keys.record(''), set],
    args: [rank, SCAN_COUNT, text],
  }),
  reply: reply.ignored,
});

const DROP_WAITS = defineScript({
  file: 'features/jobs/store/lua/job-drop-waits.lua',
  call: (keys: JobKeys, sets: readonly string[], ids: readonly string[]) => ({
    keys: [keys.indexPrefix, keys.record(''), ...sets],
    args: ids,
  }),
  reply: reply.ignored,
});

export class WaitIndex {
  readonly #redis: RedisPort;
  readonly #keys: JobKeys;

  constructor({ redis, keys }: { readonly redis: RedisPort; readonly keys: JobKeys }) {
    this.#redis = redis;
    this.#keys = keys;
  }

  setsOf({ waitsFor, waitingStep }: WaitFilter): string[] {
    return [
      ...(waitsFor === undefined ? [] : [this.#keys.index('waits', waitsFor)]),
      ...(waitingStep === undefined ? [] : [this.#keys.index('step', waitingStep)]),
    ];
  }

  /** Returns those of the jobs that the index lists as suspended. */
  async among(ids: readonly string[]): Promise<string[]> {
    const read = (kind: string): Promise<unknown> =>
      this.#redis.command('ZMSCORE', this.#keys.index('waits', kind), ...ids);
    const scores = (await Promise.all(WAIT_KINDS.map(read))) as (string | null)[][];
    return ids.filter((_, at) => scores.some((ofKind) => ofKind[at] !== null));
  }

  /** Adds the suspended jobs that match a filter but are not indexed, unless any process has recently done so. */
  async complete({ waitsFor: kind, waitingStep: name }: WaitFilter): Promise<void> {
    if (name !== undefined) await this.#scan('step', name, `"name":${JSON.stringify(name)}`);
    else if (kind !== undefined) await this.#scan('waits', kind, `"kind":"${kind}"`);
  }

  /** Removes jobs from the sets of a filter, except where their records say that they belong. */
  async dropStale(filter: WaitFilter, ids: readonly string[]): Promise<void> {
    const sets = this.setsOf(filter);
    if (sets.length > 0 && ids.length > 0) await DROP_WAITS.run(this.#redis, this.#keys, sets, ids);
  }

  async #scan(by: 'waits' | 'step', value: string, text: string): Promise<void> {
    const keys = this.#keys;
    const marker = keys.index('scanned', `${by}:${value}`);
    if ((await this.#redis.command('EXISTS', marker)) === 1) return;
    const jobs = Number(await this.#redis.command('ZCARD', keys.index('status', 'running')));
    for (let rank = jobs; rank > 0; rank -= SCAN_COUNT)
      await ADD_WAITS.run(this.#redis, keys, keys.index(by, value), rank, text);
    if (jobs > 0) await this.#redis.command('SET', marker, '1', 'PX', jobs * PAUSE_MS_PER_JOB);
  }
}
