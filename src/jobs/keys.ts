/**
 * Every key of the job layer, all in the result backend's database and, as the Python job managers in the field have
 * them, without its prefix (but on a cluster with it). The first four are theirs too: what they write is read, what is written here they read.
 *
 *   job:meta:<id>        JSON, 7 days, after its ETA where it has one: what a job is and when it ran
 *   job_meta:<id>        the same of an older generation of managers, 24 hours; read, never written
 *   job:pause:<id>       "1": the job is to stop; 24 hours, as its meta while it waits, for ever once it has stopped
 *   checkpoint:<id>      how far it got (tasks/progress/checkpoint.ts)
 *   job:log:<id>         list of JSON lines, 7 days
 *   celeriac:job:<id>    hash, as job:meta, for ever while the job is paused: its message, its worker, its successor
 *   celeriac:job-results:<id>  hash, as the checkpoint: what the items it counts returned
 *   celeriac:jobs:*      sorted sets, by the moment of creation: the index (manager/list.ts)
 */
import type { Config } from '../config/config.ts';
import { inSlotOf } from '../redis/base/hash-tag.ts';
import { clusterPrefixOf, type RedisPort } from '../redis/base/port.ts';

export interface JobKeySettings {
  readonly metaPrefix: string;
  readonly metaSeconds: number;
  readonly legacyMetaPrefix: string;
  readonly pausePrefix: string;
  readonly pauseSeconds: number;
  readonly checkpointPrefix: string;
  readonly checkpointSeconds: number;
  readonly logPrefix: string;
  readonly logSeconds: number;
  readonly logLines: number;
}

const DAY = 86_400;

const DEFAULTS: JobKeySettings = {
  metaPrefix: 'job:meta:',
  metaSeconds: 7 * DAY,
  legacyMetaPrefix: 'job_meta:',
  pausePrefix: 'job:pause:',
  pauseSeconds: DAY,
  checkpointPrefix: 'checkpoint:',
  checkpointSeconds: DAY,
  logPrefix: 'job:log:',
  logSeconds: 7 * DAY,
  logLines: 1000,
};

const PREFIXES = ['metaPrefix', 'legacyMetaPrefix', 'pausePrefix', 'checkpointPrefix', 'logPrefix'] as const;

export class JobKeys {
  readonly settings: JobKeySettings;
  readonly #ownPrefix: string;

  constructor(settings: Partial<JobKeySettings> = {}, clusterPrefix = '') {
    const given = { ...DEFAULTS, ...settings };
    this.settings = {
      ...given,
      ...Object.fromEntries(PREFIXES.map((name) => [name, inSlotOf(clusterPrefix, given[name])])),
    };
    this.#ownPrefix = `${clusterPrefix}celeriac:`;
  }

  meta(id: string): string {
    return this.settings.metaPrefix + id;
  }

  legacyMeta(id: string): string {
    return this.settings.legacyMetaPrefix + id;
  }

  pause(id: string): string {
    return this.settings.pausePrefix + id;
  }

  checkpoint(id: string): string {
    return this.settings.checkpointPrefix + id;
  }

  log(id: string): string {
    return this.settings.logPrefix + id;
  }

  /** Hash: see record.ts. */
  record(id: string): string {
    return this.#own(`job:${id}`);
  }

  /** Hash: what the items of a checkpoint returned, by item. */
  results(id: string): string {
    return this.#own(`job-results:${id}`);
  }

  /** Stream: who changed what. */
  get audit(): string {
    return this.#own('audit');
  }

  /** The job that was created under an idempotency key. */
  idempotency(owner: string, digest: string): string {
    return this.#own(`idempotency:${owner}:${digest}`);
  }

  /** A result kept by the task option `cache`. */
  cache(taskName: string, key: string): string {
    return this.#own(`cache:${taskName}:${key}`);
  }

  /** A rate that tasks share. */
  turns(key: string): string {
    return this.#own(`turns:${key}`);
  }

  /**
   * Sorted set: ids by creation, all of them, or those of one status, type, user or task; `stopping`: they are cancelled, and
   * may run still. `has-tasks`: a mark that all jobs are in the sets by task, which older members do not write.
   * `pruned`: a mark that a worker has recently removed expired jobs.
   */
  index(by: 'all' | 'stopping' | 'has-tasks' | 'pruned'): string;
  index(by: 'status' | 'type' | 'user' | 'task', value: string): string;
  index(by: string, value?: string): string {
    return this.#own(`jobs:${value === undefined ? by : `${by}:${value}`}`);
  }

  #own(name: string): string {
    return this.#ownPrefix + name;
  }
}

export const STANDARD_KEYS = new JobKeys();

/** @param clusterPrefix - `RedisPort.clusterPrefix`. Not for keys that go through the backend's `values`, which adds it itself. */
export function jobKeys(config: Config, clusterPrefix = ''): JobKeys {
  return new JobKeys(
    {
      metaPrefix: config.celeriacJobMetaPrefix,
      metaSeconds: config.celeriacJobMetaExpires,
      legacyMetaPrefix: config.celeriacJobLegacyMetaPrefix,
      pausePrefix: config.celeriacJobPausePrefix,
      pauseSeconds: config.celeriacJobPauseExpires,
      checkpointPrefix: config.celeriacCheckpointPrefix,
      checkpointSeconds: config.celeriacCheckpointExpires,
      logPrefix: config.celeriacJobLogPrefix,
      logSeconds: config.celeriacJobLogExpires,
      logLines: config.celeriacJobLogMaxLines,
    },
    clusterPrefix,
  );
}

/** The keys as that server has them; for a `JobStore`. */
export async function jobKeysAt(redis: RedisPort, config: Config): Promise<JobKeys> {
  return jobKeys(config, await clusterPrefixOf(redis));
}
