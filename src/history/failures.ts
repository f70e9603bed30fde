/**
 * Stores the tasks that failed on celeriac workers in Redis, each with its message. They can then be listed and rerun
 * even if no job manager was recording events.
 */
import type { Config } from '../config/config.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { HistoryKeys } from './keys.ts';
import { maskFacts } from './masking.ts';
import type { TaskFacts } from './record.ts';
import { KEEP_FAILURE, type Bounds } from './scripts.ts';
import type { SecretNames } from './secret-names.ts';

export interface FailureFacts extends TaskFacts {
  readonly name: string;
  readonly queue: string;
  readonly worker: string;
  /** The reason why the task's message was not stored. Absent if the message was stored. */
  readonly withoutMessage?: 'dead-letter' | 'job' | 'too-large';
}

export interface Failure extends FailureFacts {
  readonly id: string;
  readonly failedAtMs: number;
}

/**
 * Maximum fraction of `celeriac_failed_max_bytes` that a single message may use, so that one large message cannot evict
 * all other failures.
 */
const MAX_MESSAGE_SHARE = 1 / 4;
const PAGE = 1000;

/**
 * Returns the retention limits for failed tasks, or null if failed tasks are not stored. If `celeriac_hide_arguments`
 * is set, they are stored only if `celeriac_keep_failed` is enabled explicitly.
 */
export function failureBounds(config: Config): Bounds | null {
  if (!(config.celeriacKeepFailed ?? !config.celeriacHideArguments)) return null;
  return {
    seconds: config.celeriacFailedMaxAge,
    tasks: config.celeriacFailedMaxTasks,
    bytes: config.celeriacFailedMaxBytes,
  };
}

export function storeFailure(
  redis: RedisPort,
  keys: HistoryKeys,
  bounds: Bounds,
  { id, facts, message }: { readonly id: string; readonly facts: FailureFacts; readonly message: string },
): Promise<void> {
  const isTooLarge = Buffer.byteLength(message) > bounds.bytes * MAX_MESSAGE_SHARE;
  const kept: FailureFacts = isTooLarge ? { withoutMessage: 'too-large', ...facts } : facts;
  return KEEP_FAILURE.run(
    redis,
    keys,
    id,
    JSON.stringify(kept),
    kept.withoutMessage === undefined ? message : null,
    bounds,
  );
}

/** Reads the stored failures. Their details are cached, so each refresh fetches only the new failures. */
export class Failures {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  readonly #secretNames: SecretNames;
  readonly #onlyId: string | undefined;
  #known: ReadonlyMap<string, Failure> = new Map();

  /** @param onlyId - if given, `all` has only the failure of this task */
  constructor(redis: RedisPort, keys: HistoryKeys, secretNames: SecretNames, onlyId?: string) {
    this.#onlyId = onlyId;
    this.#secretNames = secretNames;
    this.#redis = redis;
    this.#keys = keys;
  }

  /** All failures by task id, as of the last refresh. */
  get all(): ReadonlyMap<string, Failure> {
    return this.#known;
  }

  async refresh(maxAgeSeconds: number): Promise<void> {
    const { failed } = this.#keys;
    const index = await this.#readIndex(Date.now() - maxAgeSeconds * 1000);
    const known = new Map<string, Failure>();
    const fresh: { id: string; failedAtMs: number }[] = [];
    for (let at = 0; at < index.length; at += 2) {
      const [id = '', failedAtMs] = [index[at], Number(index[at + 1])];
      const before = this.#known.get(id);
      if (before?.failedAtMs === failedAtMs) known.set(id, before);
      else fresh.push({ id, failedAtMs });
    }
    for (let at = 0; at < fresh.length; at += PAGE) {
      const page = fresh.slice(at, at + PAGE);
      const texts = (await this.#redis.command('HMGET', failed, ...page.map(({ id }) => `f:${id}`))) as (
        | string
        | null
      )[];
      for (const [position, entry] of page.entries()) {
        const text = texts[position];
        if (typeof text !== 'string') continue;
        const failure = { ...(JSON.parse(text) as FailureFacts), ...entry };
        maskFacts(failure, this.#secretNames);
        known.set(entry.id, failure);
      }
    }
    this.#known = known;
  }

  /** Returns ids and failure times in turn. */
  async #readIndex(sinceMs: number): Promise<string[]> {
    const [key, id] = [this.#keys.failedIndex, this.#onlyId];
    if (id === undefined)
      return (await this.#redis.command('ZRANGEBYSCORE', key, sinceMs, '+inf', 'WITHSCORES')) as string[];
    const time = (await this.#redis.command('ZSCORE', key, id)) as string | null;
    return time !== null && Number(time) >= sinceMs ? [id, time] : [];
  }

  /** Reads one failure and its message from Redis, bypassing the cache. Returns null if the failure is not stored. */
  async read(id: string): Promise<{ failure: Failure; message: string | null } | null> {
    const [time, [facts, message]] = (await this.#redis.transaction([
      ['ZSCORE', this.#keys.failedIndex, id],
      ['HMGET', this.#keys.failed, `f:${id}`, `m:${id}`],
    ])) as [string | null, [string | null, string | null]];
    if (time === null || facts === null) return null;
    return { failure: { ...(JSON.parse(facts) as FailureFacts), id, failedAtMs: Number(time) }, message };
  }
}
