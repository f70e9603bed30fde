/** Failures on celeriac workers, each with its message, so that the task can be listed and run again without a manager. */
import type { Config } from '../config/config.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { HistoryKeys } from './keys.ts';
import type { TaskFacts } from './record.ts';
import { KEEP_FAILURE, RESEND_FAILURE, type Bounds } from './scripts.ts';

export interface FailureFacts extends TaskFacts {
  readonly name: string;
  readonly queue: string;
  readonly worker: string;
  /** Why its message is not kept; absent if it is. */
  readonly withoutMessage?: 'dead-letter' | 'job' | 'too-large';
}

export interface Failure extends FailureFacts {
  readonly id: string;
  readonly failedAtMs: number;
}

/** A message may take this share of the bytes, so that one message does not push all others out. */
const LARGEST_SHARE = 1 / 4;
const PAGE = 1000;

/** Null if failures are not kept. Where arguments are hidden, keeping them needs an explicit setting. */
export function failureBounds(config: Config): Bounds | null {
  if (!(config.celeriacKeepFailed ?? !config.celeriacHideArguments)) return null;
  return {
    seconds: config.celeriacFailedMaxAge,
    tasks: config.celeriacFailedMaxTasks,
    bytes: config.celeriacFailedMaxBytes,
  };
}

export function keepFailure(
  redis: RedisPort,
  keys: HistoryKeys,
  bounds: Bounds,
  { id, facts, message }: { readonly id: string; readonly facts: FailureFacts; readonly message: string },
): Promise<void> {
  const isTooLarge = Buffer.byteLength(message) > bounds.bytes * LARGEST_SHARE;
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

/** Reads the kept failures. It remembers their facts, so each refresh fetches only the new ones. */
export class Failures {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  #known: ReadonlyMap<string, Failure> = new Map();

  constructor(redis: RedisPort, keys: HistoryKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** By task id, as of the last refresh. */
  get all(): ReadonlyMap<string, Failure> {
    return this.#known;
  }

  async refresh(maxAgeSeconds: number): Promise<void> {
    const { failed, failedIndex } = this.#keys;
    const oldest = Date.now() - maxAgeSeconds * 1000;
    const index = (await this.#redis.command('ZRANGEBYSCORE', failedIndex, oldest, '+inf', 'WITHSCORES')) as string[];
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
      for (const [place, entry] of page.entries()) {
        const text = texts[place];
        if (typeof text === 'string') known.set(entry.id, { ...(JSON.parse(text) as FailureFacts), ...entry });
      }
    }
    this.#known = known;
  }

  /** As Redis has it now. */
  async read(id: string): Promise<{ failure: Failure; message: string | null } | null> {
    const [time, [facts, message]] = (await this.#redis.transaction([
      ['ZSCORE', this.#keys.failedIndex, id],
      ['HMGET', this.#keys.failed, `f:${id}`, `m:${id}`],
    ])) as [string | null, [string | null, string | null]];
    if (time === null || facts === null) return null;
    return { failure: { ...(JSON.parse(facts) as FailureFacts), id, failedAtMs: Number(time) }, message };
  }

  /** Sends the message and forgets the failure. False if that failure is no longer kept. */
  resend(failure: Failure, message: Buffer, lists: readonly string[]): Promise<boolean> {
    return RESEND_FAILURE.run(this.#redis, this.#keys, failure, message, lists);
  }

  /** For a task that was sent from another source. A later failure of it stays. */
  async forget(failure: Failure): Promise<void> {
    await this.resend(failure, Buffer.alloc(0), []);
  }
}
