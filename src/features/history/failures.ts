/**
 * Stores the tasks that failed on celeriac workers in Redis, each with its message. They can then be listed and rerun
 * even if no job manager was recording events.
 */
import type { Config } from '../../config/config.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { transactionEvenIfFull } from '../../redis/memory/forced-writes.ts';
import { parseFailureFacts, type FailureFacts } from './failure-facts.ts';
import type { HistoryKeys } from './keys.ts';
import { maskFacts } from './masking.ts';
import { KEEP_FAILURE, type Bounds } from './scripts.ts';
import type { SecretNames } from '../../util/values/secret-names.ts';

export type { FailureFacts };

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
  const keptMessage = kept.withoutMessage === undefined ? message : null;
  return KEEP_FAILURE.run(redis, keys, id, JSON.stringify(kept), keptMessage, bounds);
}

/** Reads the stored failures, except corrupt ones. Details are cached, so each refresh fetches only new failures. */
export class Failures {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  readonly #secretNames: SecretNames;
  readonly #onlyId: string | undefined;
  /** All failures by task id, as of the last refresh. */
  all: ReadonlyMap<string, Failure> = new Map();
  /** The index as of the last refresh: ids and failure times in turn, oldest first. */
  #index: readonly string[] = [];
  /** Increases whenever `all` may have changed. */
  revision = 0;

  /** @param onlyId - if given, `all` has only the failure of this task */
  constructor(redis: RedisPort, keys: HistoryKeys, secretNames: SecretNames, onlyId?: string) {
    this.#onlyId = onlyId;
    this.#secretNames = secretNames;
    this.#redis = redis;
    this.#keys = keys;
  }

  async refresh(maxAgeSeconds: number): Promise<void> {
    const { failed } = this.#keys;
    const sinceMs = Date.now() - maxAgeSeconds * 1000;
    if (this.#onlyId === undefined && (await this.#isCurrent(sinceMs))) return;
    const index = await this.#readIndex(sinceMs);
    const known = new Map<string, Failure>();
    const fresh: { id: string; failedAtMs: number }[] = [];
    for (let at = 0; at < index.length; at += 2) {
      const [id = '', failedAtMs] = [index[at], Number(index[at + 1])];
      const before = this.all.get(id);
      if (before?.failedAtMs === failedAtMs) known.set(id, before);
      else fresh.push({ id, failedAtMs });
    }
    for (let at = 0; at < fresh.length; at += PAGE) {
      const page = fresh.slice(at, at + PAGE);
      const fields = page.map(({ id }) => `f:${id}`);
      const texts = (await this.#redis.command('HMGET', failed, ...fields)) as (string | null)[];
      for (const [position, entry] of page.entries()) {
        const facts = parseFailureFacts(texts[position]);
        if (facts === null) continue;
        const failure = { ...facts, ...entry };
        maskFacts(failure, this.#secretNames);
        known.set(entry.id, failure);
      }
    }
    [this.all, this.#index] = [known, index];
    this.revision += 1;
  }

  /** A new failure changes the end of the index, and any other change lowers the count. */
  async #isCurrent(sinceMs: number): Promise<boolean> {
    const [key, index] = [this.#keys.failedIndex, this.#index];
    if (index.length === 0) return (await this.#redis.command('ZCOUNT', key, sinceMs, '+inf')) === 0;
    // The end is read last, so a failure between the two commands is noticed.
    const [count, end] = (await Promise.all([
      this.#redis.command('ZCOUNT', key, sinceMs, '+inf'),
      this.#redis.command('ZRANGEBYSCORE', key, index.at(-1) as string, '+inf', 'WITHSCORES'),
    ])) as [number, string[]];
    return 2 * count === index.length && end.length > 0 && end.every((each, i) => each === index.at(i - end.length));
  }

  /** Returns ids and failure times in turn. */
  async #readIndex(sinceMs: number): Promise<string[]> {
    const [key, id] = [this.#keys.failedIndex, this.#onlyId];
    if (id === undefined)
      return (await this.#redis.command('ZRANGEBYSCORE', key, sinceMs, '+inf', 'WITHSCORES')) as string[];
    const time = (await this.#redis.command('ZSCORE', key, id)) as string | null;
    return time !== null && Number(time) >= sinceMs ? [id, time] : [];
  }

  /** Reads one failure and its message from Redis, bypassing the cache. Returns null if it is missing or corrupt. */
  async read(id: string): Promise<{ failure: Failure; message: string | null } | null> {
    const [time, [text, message]] = (await transactionEvenIfFull(this.#redis, [
      ['ZSCORE', this.#keys.failedIndex, id],
      ['HMGET', this.#keys.failed, `f:${id}`, `m:${id}`],
    ])) as [string | null, [string | null, string | null]];
    const facts = parseFailureFacts(text);
    if (time === null || facts === null) return null;
    return { failure: { ...facts, id, failedAtMs: Number(time) }, message };
  }
}
