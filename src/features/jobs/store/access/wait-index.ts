/**
 * The part of the job index that finds suspended jobs by their waits. The scripts that suspend, start, shelve and end a job
 * keep it up to date (lua/index-waits.lua).
 */
import { WAIT_KINDS, type WaitingStep } from '../../../../protocol/waits.ts';
import type { RedisPort } from '../../../../redis/base/port.ts';
import * as reply from '../../../../redis/scripting/reply.ts';
import { defineScript } from '../../../../redis/scripting/script.ts';
import type { JobKeys } from '../format/keys.ts';
import { scanIds } from './scan-ids.ts';

export interface WaitFilter {
  readonly waitsFor?: WaitingStep['kind'] | undefined;
  readonly waitingStep?: string | undefined;
}

/** Jobs per call. The script blocks Redis for a few milliseconds. */
const SCAN_COUNT = 200;

const SYNC_WAITS = defineScript({
  file: 'features/jobs/store/lua/job-sync-waits.lua',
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

  /** Indexes jobs by the waits in their records, and removes them from the filter's sets if they do not belong there. */
  async sync(ids: readonly string[], filter: WaitFilter = {}): Promise<void> {
    if (ids.length > 0) await SYNC_WAITS.run(this.#redis, this.#keys, this.setsOf(filter), ids);
  }

  /** Indexes the suspended jobs of format 7, which has no such sets. Runs once, under a marker. */
  async migrate(): Promise<void> {
    const [marker, running] = [this.#keys.index('has-waits'), this.#keys.index('status', 'running')];
    if ((await this.#redis.command('EXISTS', marker)) === 1) return;
    for await (const ids of scanIds(this.#redis, running, SCAN_COUNT)) await this.sync(ids);
    await this.#redis.command('SET', marker, '1');
  }
}
