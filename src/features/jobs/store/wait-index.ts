/**
 * The part of the job index that finds suspended jobs by their waits. The scripts that suspend, start, shelve and end a job
 * keep it up to date (lua/index-waits.lua). Workers of release 1.2.0 do not, so a list repairs it in both directions.
 */
import type { WaitingStep } from '../../../protocol/waits.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript } from '../../../redis/scripting/script.ts';
import type { JobKeys } from './keys.ts';

export interface WaitFilter {
  readonly waitsFor?: WaitingStep['kind'] | undefined;
  readonly waitingStep?: string | undefined;
}

/** Jobs per call. The script blocks Redis for a few milliseconds. */
const SCAN_COUNT = 500;
/** After a scan, the next one waits this long for each job. Scans then take less than 1% of Redis' time. */
const PAUSE_MS_PER_JOB = 1;

const ADD_WAITS = defineScript({
  file: 'features/jobs/store/lua/job-add-waits.lua',
  call: (keys: JobKeys, cursor: string) => ({ keys: [keys.indexPrefix, keys.record('')], args: [cursor, SCAN_COUNT] }),
  reply: reply.record({ cursor: reply.text, count: reply.integer }),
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
  #completing: Promise<void> | undefined;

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

  /** Adds the suspended jobs that are missing, unless any process has done so recently. */
  complete(): Promise<void> {
    return (this.#completing ??= this.#scan().finally(() => (this.#completing = undefined)));
  }

  /** Removes jobs from the sets of a filter, except where their records say that they belong. */
  async dropStale(filter: WaitFilter, ids: readonly string[]): Promise<void> {
    const sets = this.setsOf(filter);
    if (sets.length > 0 && ids.length > 0) await DROP_WAITS.run(this.#redis, this.#keys, sets, ids);
  }

  async #scan(): Promise<void> {
    const marker = this.#keys.index('has-waits');
    if ((await this.#redis.command('EXISTS', marker)) === 1) return;
    let cursor = '0';
    let jobs = 0;
    do {
      const page = await ADD_WAITS.run(this.#redis, this.#keys, cursor);
      cursor = page.cursor;
      jobs += page.count;
    } while (cursor !== '0');
    if (jobs > 0) await this.#redis.command('SET', marker, '1', 'PX', jobs * PAUSE_MS_PER_JOB);
  }
}
