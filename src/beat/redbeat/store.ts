/** Entries in Redis, for the scheduler and for programs that change them. Writes what Python's RedBeatSchedulerEntry does. */
import { createHash } from 'node:crypto';
import { IllegalStateError } from '../../errors.ts';
import type { RedisCommand, RedisPort } from '../../redis/base/port.ts';
import type { ScheduleContext } from '../schedules/schedule.ts';
import { countedFrom } from '../clock-steps.ts';
import type { RedBeatKeys } from './keys.ts';
import {
  readDefinition,
  readMeta,
  scoreOf,
  writeDefinition,
  writeMeta,
  type RedBeatDefinition,
  type RedBeatEntry,
  type RedBeatRuns,
} from './record.ts';
import { CHANGE, type Lock } from './scripts.ts';

/** The two texts of an entry as Redis has them, bytes so that their digest is Redis'. */
export interface EntryTexts {
  readonly definition: Buffer;
  readonly meta: Buffer | null;
}

/** What a change writes: one of the two texts, and the new score where there is one. */
export interface EntryChange {
  readonly field: 'definition' | 'meta';
  readonly text: string;
  readonly score?: number;
}

export type Changed = 'changed' | 'outdated' | 'lock-lost';

/** Entries that were new, and the time that they count from. */
export interface Made {
  readonly names: readonly string[];
  readonly at: number;
}

/** Others change an entry seldom: who finds it changed so often is up against something else. */
const CHANGE_TRIES = 20;

export class RedBeatStore {
  readonly redis: RedisPort;
  readonly keys: RedBeatKeys;
  readonly #context: ScheduleContext;

  constructor(redis: RedisPort, keys: RedBeatKeys, context: ScheduleContext) {
    this.redis = redis;
    this.keys = keys;
    this.#context = context;
  }

  /**
   * Writes definitions; what is kept of their runs stays. A new entry is due one interval from now.
   *
   * @param further - commands of the same transaction
   */
  async save(
    definitions: readonly RedBeatDefinition[],
    now: number,
    further: readonly RedisCommand[] = [],
  ): Promise<Made> {
    const texts = definitions.map(writeDefinition);
    const metas = await this.redis.transaction(definitions.map(({ name }) => ['HGET', this.keys.entry(name), 'meta']));
    const names: string[] = [];
    const commands = definitions.flatMap((definition, index): RedisCommand[] => {
      const key = this.keys.entry(definition.name);
      const known = soundMeta(metas[index] as string | null);
      if (known === null) names.push(definition.name);
      const runs = known ?? { lastRunAt: now, zone: null };
      const score = scoreOf(definition.schedule, runs, now, this.#context);
      return [
        ['HSET', key, 'definition', texts[index] as string],
        // Another beat may have sent it meanwhile.
        [known === null ? 'HSET' : 'HSETNX', key, 'meta', writeMeta(now, null, this.#context.zone)],
        ['ZADD', this.keys.schedule, score, key],
      ];
    });
    await this.redis.transaction([...commands, ...further]);
    return { names, at: now };
  }

  /** Moves what new entries count from, of those that have not run since: the clock that they were made by was wrong by `step`. */
  async correct({ names, at }: Made, step: number, now: number): Promise<Made> {
    const { zone } = this.#context;
    const lastRunAt = at + step;
    for (const name of names) {
      const texts = await this.read(name);
      if (texts?.meta?.toString() !== writeMeta(at, null, zone)) continue;
      const { schedule } = readDefinition(texts.definition.toString());
      const score = scoreOf(schedule, { lastRunAt, zone }, now, this.#context);
      await this.write(this.keys.entry(name), texts, { field: 'meta', text: writeMeta(lastRunAt, null, zone), score });
    }
    return { names, at: lastRunAt };
  }

  /** Writes the entries that `beat_schedule` has, and takes away those it had before. Counterpart: setup_schedule. */
  async install(definitions: readonly RedBeatDefinition[], now: number): Promise<Made> {
    const { statics } = this.keys;
    const names = definitions.map(({ name }) => name);
    const known = (await this.redis.command('SMEMBERS', statics)) as string[];
    const removed = known.filter((name) => !names.includes(name));
    return this.save(definitions, now, [
      ...removed.flatMap((name) => [...this.#removal(name), ['SREM', statics, name] as const]),
      ...names.map((name) => ['SADD', statics, name] as const),
    ]);
  }

  /** False: there was none. */
  async delete(name: string): Promise<boolean> {
    const replies = await this.redis.transaction(this.#removal(name));
    return replies.at(-1) === 1;
  }

  #removal(name: string): RedisCommand[] {
    const key = this.keys.entry(name);
    return [
      ['ZREM', this.keys.schedule, key],
      ['DEL', key],
    ];
  }

  async read(name: string): Promise<EntryTexts | null> {
    const reply = await this.redis.commandBuffers('HMGET', this.keys.entry(name), 'definition', 'meta');
    const [definition, meta] = reply as (Buffer | null)[];
    return definition ? { definition, meta: meta ?? null } : null;
  }

  /** Changes an entry as it is now, again where others were faster. False: there is none. */
  async change(name: string, decide: (texts: EntryTexts) => EntryChange): Promise<boolean> {
    for (let tries = 0; tries < CHANGE_TRIES; tries += 1) {
      const texts = await this.read(name);
      if (texts === null) return false;
      if ((await this.write(this.keys.entry(name), texts, decide(texts))) === 'changed') return true;
    }
    throw new IllegalStateError(`${this.keys.entry(name)} is changed again and again by others`);
  }

  /**
   * Entries that ran by a clock which was ahead of this one would wait until that time comes again: their scores are what
   * tells when they are due, until they run. Their last runs stay, since it may be this clock that is wrong.
   *
   * @returns whether there were any
   */
  async forgetFuture(now: number): Promise<boolean> {
    const { schedule } = this.keys;
    const waiting = (await this.redis.command('ZRANGEBYSCORE', schedule, now / 1000, '+inf')) as string[];
    if (waiting.length === 0) return false;
    const texts = await this.redis.transaction(waiting.map((key) => ['HMGET', key, 'definition', 'meta']));
    const scores = waiting.flatMap((key, index): RedisCommand[] => {
      const score = this.#scoreBehind(texts[index] as (string | null)[], now);
      return score === null ? [] : [['ZADD', schedule, 'XX', score, key]];
    });
    if (scores.length > 0) await this.redis.transaction(scores);
    return scores.length > 0;
  }

  /** null: it may stay as it is, or cannot be read, which is told when its time comes. */
  #scoreBehind([definition, meta]: readonly (string | null)[], now: number): number | null {
    const lastRunAt = soundMeta(meta ?? null)?.lastRunAt ?? null;
    if (lastRunAt === null || lastRunAt <= now || !definition) return null;
    try {
      const { schedule } = readDefinition(definition);
      const since = countedFrom(schedule, lastRunAt, now, this.#context);
      return since === lastRunAt ? null : scoreOf(schedule, { lastRunAt: since, zone: null }, now, this.#context);
    } catch {
      return null;
    }
  }

  /** The meta of an entry that ran at this time, and its score. */
  ranAt(entry: RedBeatEntry, lastRunAt: number, totalRunCount: number, now: number): EntryChange {
    const { zone } = this.#context;
    const score = scoreOf(entry.schedule, { lastRunAt, zone }, now, this.#context);
    return { field: 'meta', text: writeMeta(lastRunAt, totalRunCount, zone), score };
  }

  /** @param lock - one that must be held, and is renewed by the way */
  async write(key: string, texts: EntryTexts, change: EntryChange, lock: Lock | null = null): Promise<Changed> {
    const { definition, meta } = texts;
    const digest = createHash('sha1').update(definition);
    if (meta !== null) digest.update(meta);
    return CHANGE.run(this.redis, this.keys, lock, { ...change, key, digest: digest.digest('hex') });
  }
}

/** @throws DecodeError or ConfigError */
export function readEntry({ definition, meta }: EntryTexts): RedBeatEntry {
  return { ...readDefinition(definition.toString()), ...readMeta(meta?.toString() ?? null) };
}

/** null where there is none, or one that nobody can read. */
function soundMeta(text: string | null): RedBeatRuns | null {
  if (text === null) return null;
  try {
    return readMeta(text);
  } catch {
    return null;
  }
}
