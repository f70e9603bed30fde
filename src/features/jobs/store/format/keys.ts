/**
 * The Redis keys of jobs. They are stored in the result backend's database, with the prefix `celeriac_job_prefix`. They
 * have the backend's key prefix only on Redis Cluster. The first four keys are shared with existing Python job managers:
 * each side reads what the other writes.
 *
 *   job:meta:<id>        JSON description and timestamps of a job. Expires after 7 days, counted from its ETA if any.
 *   job_meta:<id>        The same, from older managers. Expires after 24 hours. celeriac only reads it.
 *   job:pause:<id>       "1" asks the job to stop. Expires after 24 hours, with the meta while the job is queued,
 *                        and never once the job has stopped.
 *   checkpoint:<id>      The job's progress (features/jobs/run/journal/checkpoint.ts).
 *   job:log:<id>         List of JSON log lines. Expires after 7 days.
 *   celeriac:job:<id>    Hash with the job's message, worker and state. Expires with the meta.
 *   celeriac:job-results:<id>  Hash with item results and steps (journal-fields.ts). Expires with the checkpoint.
 *   celeriac:jobs:*      The index: sorted sets, scored by creation time (manager/list.ts).
 *
 * From a job's start to its end, only its log and its older meta expire (../../upkeep/lifetime.ts).
 */
import { globalPrefixOf } from '../../../../backend/redis/keys.ts';
import { brokerSettings, layoutOf } from '../../../../broker/base/settings.ts';
import { isGiven, type Config } from '../../../../config/config.ts';
import { inHashSlotOf } from '../../../../redis/base/hash-tag.ts';
import { clusterPrefixOf, type RedisPort } from '../../../../redis/base/port.ts';

export interface JobKeySettings {
  /** Precedes all keys, also those with a prefix of their own. */
  readonly prefix: string;
  /** The app's `global_keyprefix`, if it has one and has not chosen a `prefix` (job-prefix.ts). */
  readonly offeredPrefix?: string | undefined;
  readonly metaPrefix: string;
  readonly metaSeconds: number;
  readonly legacyMetaPrefix: string;
  readonly pausePrefix: string;
  readonly pauseSeconds: number;
  readonly checkpointPrefix: string;
  readonly checkpointSeconds: number;
  /** True if the user has set `checkpointSeconds`, which then also applies to failed jobs. */
  readonly isCheckpointTtlGiven?: boolean;
  readonly logPrefix: string;
  readonly logSeconds: number;
  readonly logLines: number;
  /** Returns the layout of the broker to which this process sends jobs (broker/base/settings.ts). */
  readonly layout?: () => string;
}

const DAY = 86_400;

const DEFAULTS: JobKeySettings = {
  prefix: '',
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
  /** The beginnings of a job's keys and of the index, as ../lua/transition.lua takes them. */
  readonly prefixes: readonly string[];
  readonly prefixesWithProgress: readonly string[];
  readonly #ownPrefix: string;

  constructor(settings: Partial<JobKeySettings> = {}, clusterPrefix = '') {
    const given = { ...DEFAULTS, ...settings };
    const full = (start: string): string => inHashSlotOf(clusterPrefix, given.prefix + start);
    this.settings = { ...given, ...Object.fromEntries(PREFIXES.map((name) => [name, full(given[name])])) };
    this.#ownPrefix = full('celeriac:');
    this.prefixes = [this.meta(''), this.legacyMeta(''), this.pause(''), this.record(''), this.indexPrefix];
    this.prefixesWithProgress = [this.checkpoint(''), this.results(''), ...this.prefixes];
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

  /**
   * Hash with celeriac's own state of the job, such as its message and its worker. The fields are described in
   * record.ts.
   */
  record(id: string): string {
    return `${this.#ownPrefix}job:${id}`;
  }

  /** Hash with the results of the items (loop iterations) that the job has processed up to its checkpoint. */
  results(id: string): string {
    return `${this.#ownPrefix}job-results:${id}`;
  }

  /** Stream with the audit log of changes made through the HTTP API. */
  get audit(): string {
    return `${this.#ownPrefix}audit`;
  }

  /**
   * Key that maps a client's idempotency key to the job that it created, so that a repeated request creates no second
   * job.
   */
  idempotency(owner: string, digest: string): string {
    return `${this.#ownPrefix}idempotency:${owner}:${digest}`;
  }

  /**
   * Returns the key of an index set, which contains job ids scored by creation time. There is a set of `all` jobs, and
   * one per `status`, `type`, `user` and `task`. Suspended jobs are also in one per kind of their `waits`, and one per name
   * of a waiting `step` (../access/wait-index.ts). The other keys are:
   *
   * - `stopping`: set of the jobs that were canceled but may still be running.
   * - `has-tasks`, `has-waits`: markers that the jobs of formats without those sets have been added to them.
   * - `pruned`: marker that a worker has recently removed expired jobs.
   * - `kept`: set of the jobs whose keys do not expire, scored by the time of their last check (../../upkeep/lifetime.ts).
   */
  index(by: 'all' | 'stopping' | 'has-tasks' | 'has-waits' | 'pruned' | 'kept'): string;
  index(by: 'status' | 'type' | 'user' | 'task' | 'waits' | 'step', value: string): string;
  index(by: string, value?: string): string {
    return `${this.#ownPrefix}jobs:${value === undefined ? by : `${by}:${value}`}`;
  }

  /**
   * Expiring keys of the upkeep: markers of a recent round (`turn`) and search at one broker, the sets of jobs that are `unseen` there
   * or that another app has `passed` to it, and markers that the unfinished or failed jobs were `adopted`.
   */
  upkeep(name: 'turn' | 'searched' | 'unseen' | 'passed' | 'adopted', of: string): string {
    return `${this.#ownPrefix}jobs:upkeep:${name}:${of}`;
  }

  /** The beginning of every key of the index. lua/index-job.lua completes the names of the sets. */
  get indexPrefix(): string {
    return `${this.#ownPrefix}jobs:`;
  }
}

export const STANDARD_KEYS = new JobKeys();

/** Returns the TTL that ends `seconds` after the given time (Unix milliseconds), or after now if that is later. */
export function ttlAfter(timeMs: number | null, seconds: number): number {
  return seconds + Math.ceil(Math.max(0, (timeMs ?? 0) - Date.now()) / 1000);
}

/**
 * Creates the job keys from the settings.
 *
 * @param clusterPrefix - the value of `RedisPort.clusterPrefix`. Omit it for keys that are accessed through the
 * backend's `values`, which adds the prefix itself.
 */
export function jobKeys(config: Config, clusterPrefix = ''): JobKeys {
  let layout: string | undefined;
  const globalPrefix = globalPrefixOf(config.resultBackendTransportOptions, config.brokerTransportOptions);
  const isUndecided = config.celeriacJobPrefix === null && globalPrefix !== '' && clusterPrefix === '';
  return new JobKeys(
    {
      prefix: config.celeriacJobPrefix ?? '',
      offeredPrefix: isUndecided ? globalPrefix : undefined,
      metaPrefix: config.celeriacJobMetaPrefix,
      metaSeconds: config.celeriacJobMetaExpires,
      legacyMetaPrefix: config.celeriacJobLegacyMetaPrefix,
      pausePrefix: config.celeriacJobPausePrefix,
      pauseSeconds: config.celeriacJobPauseExpires,
      checkpointPrefix: config.celeriacCheckpointPrefix,
      checkpointSeconds: config.celeriacCheckpointExpires,
      isCheckpointTtlGiven: isGiven(config, 'celeriac_checkpoint_expires'),
      logPrefix: config.celeriacJobLogPrefix,
      logSeconds: config.celeriacJobLogExpires,
      logLines: config.celeriacJobLogMaxLines,
      layout: () => (layout ??= layoutOf(brokerSettings(config, 'write'))),
    },
    clusterPrefix,
  );
}

/** Creates the job keys for a `JobStore`, including the key prefix if the server is a Redis Cluster. */
export async function jobKeysAt(redis: RedisPort, config: Config): Promise<JobKeys> {
  return jobKeys(config, await clusterPrefixOf(redis));
}
