/**
 * Reads and writes redbeat entries in Redis, for the scheduler and the `RedBeat` API. Writes the same data as Python's
 * RedBeatSchedulerEntry.
 */
import { createHash } from 'node:crypto';
import { IllegalStateError } from '../../errors.ts';
import type { RedisCommand, RedisPort } from '../../redis/base/port.ts';
import { tryOr } from '../../util/values/try-or.ts';
import type { Schedule, ScheduleContext } from '../schedules/schedule.ts';
import { scheduleBaseTime } from '../clock-jumps.ts';
import { afterChange, isChangedCrontab, type ScheduleChange } from '../schedule-change.ts';
import { CHANGE_FIELD, DEFINITION_FIELDS, ENTRY_KINDS, type EntryKind, type RedBeatKeys } from './keys.ts';
import {
  currentChange,
  isScheduleDue,
  kindOf,
  readDefinition,
  readMeta,
  scoreOf,
  writeChange,
  writeDefinition,
  writeMeta,
  type RedBeatDefinition,
  type RedBeatEntry,
  type RedBeatRuns,
} from './record.ts';
import { CHANGE, type Lock } from './scripts.ts';

/**
 * The JSON fields of an entry as stored in Redis. An update detects concurrent edits by comparing the SHA-1 of
 * `definition` and `meta` with one computed in Redis, so they are kept as the exact bytes.
 */
export interface RawEntry {
  readonly kind: EntryKind;
  readonly definition: Buffer;
  readonly meta: Buffer | null;
  readonly change: Buffer | null;
}

type StoredFields = Omit<RawEntry, 'definition'> & { readonly definition: Buffer | null };

/** An update to an entry: the new value of one JSON field, and optionally a new score. */
export interface EntryChange {
  readonly field: 'definition' | 'meta';
  readonly text: string;
  readonly score?: number;
  /** The run that this update records, which is stored with it. */
  readonly pending?: readonly [taskId: string, run: string];
}

export type ChangeResult = 'changed' | 'outdated' | 'lock-lost';

/**
 * The names of the entries that `save` newly created, and the time (Unix milliseconds) that it stored as their last
 * run, from which their first run is calculated.
 */
export interface CreatedEntries {
  readonly names: readonly string[];
  readonly at: number;
}

/**
 * Maximum number of attempts for an optimistic update. Concurrent edits are rare, so this many conflicts indicate a
 * different problem.
 */
const MAX_CHANGE_ATTEMPTS = 20;

const OTHER_KIND = { standard: 'extended', extended: 'standard' } as const;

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
   * Stores entry definitions and keeps their existing run history. A new entry is due one interval from now, and a
   * changed crontab counts from now.
   *
   * @param extraCommands - additional commands to run in the same transaction.
   */
  async save(
    definitions: readonly RedBeatDefinition[],
    now: number,
    extraCommands: readonly RedisCommand[] = [],
  ): Promise<CreatedEntries> {
    const texts = definitions.map(writeDefinition);
    const stored = await Promise.all(definitions.map(({ name }) => this.#readFields(name)));
    const names: string[] = [];
    const commands = definitions.flatMap((definition, index): RedisCommand[] => {
      const key = this.keys.entry(definition.name);
      const before = stored[index] as StoredFields;
      const known = tryReadMeta(before.meta?.toString() ?? null);
      if (known === null) names.push(definition.name);
      const runs = known ?? { lastRunAt: now, zone: null };
      const change = known === null ? undefined : this.#changeOf(before, known, definition.schedule, now);
      const score = scoreOf(afterChange(definition.schedule, change), runs, now, this.#context);
      const kind = kindOf(definition);
      return [
        ['HSET', key, DEFINITION_FIELDS[kind], texts[index] as string],
        ['HDEL', key, DEFINITION_FIELDS[OTHER_KIND[kind]]],
        ['ZREM', this.keys.schedule(OTHER_KIND[kind]), key],
        // Start counting from now if `meta` (the last run) was missing or invalid. Otherwise use HSETNX, which leaves
        // it alone: another beat may have recorded a newer run since we read it.
        [known === null ? 'HSET' : 'HSETNX', key, 'meta', writeMeta(now, null, this.#context.zone)],
        change === undefined
          ? ['HDEL', key, CHANGE_FIELD]
          : ['HSET', key, CHANGE_FIELD, writeChange(change, runs.lastRunAt)],
        ['ZADD', this.keys.schedule(kind), score, key],
      ];
    });
    await this.redis.transaction([...commands, ...extraCommands]);
    return { names, at: now };
  }

  /** Returns the change that applies to an entry once it is saved with `schedule`: a new one, or the stored one. */
  #changeOf(before: StoredFields, runs: RedBeatRuns, schedule: Schedule, now: number): ScheduleChange | undefined {
    const change = currentChange(before.change, runs.lastRunAt);
    const previous = trySchedule(before.definition?.toString() ?? null);
    if (previous === null || !isChangedCrontab(previous, schedule)) return change;
    return { at: now, wasDue: isScheduleDue(afterChange(previous, change), runs, now, this.#context).isDue };
  }

  /**
   * Shifts the initial last run time of new entries by `jump`, after the system clock has jumped by that amount. Skips
   * entries that have run since they were created.
   */
  async adjustForClockJump({ names, at }: CreatedEntries, jump: number, now: number): Promise<CreatedEntries> {
    const { zone } = this.#context;
    const lastRunAt = at + jump;
    for (const name of names) {
      const texts = await this.read(name);
      if (texts?.meta?.toString() !== writeMeta(at, null, zone)) continue;
      const { schedule } = readDefinition(texts.definition.toString());
      const score = scoreOf(schedule, { lastRunAt, zone }, now, this.#context);
      await this.write(this.keys.entry(name), texts, { field: 'meta', text: writeMeta(lastRunAt, null, zone), score });
    }
    return { names, at: lastRunAt };
  }

  /**
   * Stores the entries of `beat_schedule`, and removes those that it no longer contains. Counterpart:
   * RedBeatScheduler.setup_schedule of redbeat/schedulers.py.
   */
  async install(definitions: readonly RedBeatDefinition[], now: number): Promise<CreatedEntries> {
    const names = new Set(definitions.map(({ name }) => name));
    const commands: RedisCommand[] = [];
    for (const kind of ENTRY_KINDS) {
      const statics = this.keys.statics(kind);
      const wanted = new Set(definitions.filter((entry) => kindOf(entry) === kind).map(({ name }) => name));
      for (const name of (await this.redis.command('SMEMBERS', statics)) as string[]) {
        if (!names.has(name)) commands.push(...this.#deleteCommands(name));
        if (!wanted.has(name)) commands.push(['SREM', statics, name]);
      }
      for (const name of wanted) commands.push(['SADD', statics, name]);
    }
    return this.save(definitions, now, commands);
  }

  /** Returns the names and scores of up to `limit` entries of both kinds, lowest score first. 0 means all entries. */
  async scores(limit: number): Promise<[name: string, score: number][]> {
    // Read both sets in one transaction, so that an entry that changes its kind is not missed.
    const replies = await this.redis.transaction(
      ENTRY_KINDS.map((kind) => ['ZRANGE', this.keys.schedule(kind), 0, limit - 1, 'WITHSCORES']),
    );
    const flat = replies.flat() as string[];
    const prefix = this.keys.entry('');
    const scores = new Map<string, number>();
    for (let at = 0; at < flat.length; at += 2) {
      const name = (flat[at] as string).slice(prefix.length);
      if (!scores.has(name)) scores.set(name, Number(flat[at + 1]));
    }
    return [...scores].sort(([, a], [, b]) => a - b).slice(0, limit > 0 ? limit : undefined);
  }

  /** Deletes an entry. Returns false if it did not exist. */
  async delete(name: string): Promise<boolean> {
    const replies = await this.redis.transaction(this.#deleteCommands(name));
    return replies.at(-1) === 1;
  }

  #deleteCommands(name: string): RedisCommand[] {
    const key = this.keys.entry(name);
    return [...ENTRY_KINDS.map((kind): RedisCommand => ['ZREM', this.keys.schedule(kind), key]), ['DEL', key]];
  }

  async read(name: string): Promise<RawEntry | null> {
    const { definition, ...fields } = await this.#readFields(name);
    return definition && { ...fields, definition };
  }

  async #readFields(name: string): Promise<StoredFields> {
    const fields = [DEFINITION_FIELDS.standard, DEFINITION_FIELDS.extended, 'meta', CHANGE_FIELD];
    const reply = await this.redis.commandBuffers('HMGET', this.keys.entry(name), ...fields);
    const [standard, extended = null, meta = null, change = null] = reply as (Buffer | null)[];
    return { kind: standard ? 'standard' : 'extended', definition: standard ?? extended, meta, change };
  }

  /**
   * Reads an entry and applies the update that `decide` returns, retrying if another process changes the entry in
   * between. Returns false if the entry does not exist.
   */
  async change(name: string, decide: (texts: RawEntry) => EntryChange): Promise<boolean> {
    for (let attempt = 0; attempt < MAX_CHANGE_ATTEMPTS; attempt += 1) {
      const texts = await this.read(name);
      if (texts === null) return false;
      if ((await this.write(this.keys.entry(name), texts, decide(texts))) === 'changed') return true;
    }
    throw new IllegalStateError(
      `${this.keys.entry(name)} could not be updated because other processes keep changing it`,
    );
  }

  /**
   * Recalculates the scores of entries whose last run is in the future because it was recorded by a clock that was
   * ahead of ours. Otherwise they would wait until our clock catches up. Until their next run, the score alone decides
   * when they are due. The stored last run is not changed, because our clock may be the wrong one.
   *
   * @returns true if any score was changed.
   */
  async rescoreFutureRuns(kind: EntryKind, now: number): Promise<boolean> {
    const schedule = this.keys.schedule(kind);
    const waiting = (await this.redis.command('ZRANGEBYSCORE', schedule, now / 1000, '+inf')) as string[];
    if (waiting.length === 0) return false;
    const texts = await this.redis.transaction(waiting.map((key) => ['HMGET', key, DEFINITION_FIELDS[kind], 'meta']));
    const scores = waiting.flatMap((key, index): RedisCommand[] => {
      const score = this.#correctedScore(texts[index] as (string | null)[], now);
      return score === null ? [] : [['ZADD', schedule, 'XX', score, key]];
    });
    if (scores.length > 0) await this.redis.transaction(scores);
    return scores.length > 0;
  }

  /**
   * Returns the new score for an entry whose last run is in the future. Returns null if the score needs no change, or
   * if the entry is unreadable (which is logged when it becomes due).
   */
  #correctedScore([definition, meta]: readonly (string | null)[], now: number): number | null {
    const lastRunAt = tryReadMeta(meta ?? null)?.lastRunAt ?? null;
    if (lastRunAt === null || lastRunAt <= now) return null;
    const schedule = trySchedule(definition ?? null);
    if (schedule === null) return null;
    const since = tryOr(() => scheduleBaseTime(schedule, lastRunAt, now, this.#context), lastRunAt);
    return since === lastRunAt ? null : scoreOf(schedule, { lastRunAt: since, zone: null }, now, this.#context);
  }

  /** Builds the update that records a run at `lastRunAt`: the new `meta` and the new score. */
  runUpdate(entry: RedBeatEntry, lastRunAt: number, totalRunCount: number, now: number): EntryChange {
    const { zone } = this.#context;
    const score = scoreOf(entry.schedule, { lastRunAt, zone }, now, this.#context);
    return { field: 'meta', text: writeMeta(lastRunAt, totalRunCount, zone), score };
  }

  async clearPending(kind: EntryKind, taskId: string): Promise<void> {
    await this.redis.command('HDEL', this.keys.pending(kind), taskId);
  }

  /**
   * Applies an update, unless the entry has changed in Redis since `texts` was read.
   * @param lock - the leader lock. If given, the update also requires that this beat still owns it, and renews it.
   */
  async write(key: string, texts: RawEntry, change: EntryChange, lock: Lock | null = null): Promise<ChangeResult> {
    const { kind, definition, meta } = texts;
    const digest = createHash('sha1').update(definition);
    if (meta !== null) digest.update(meta);
    return CHANGE.run(this.redis, this.keys, lock, { ...change, key, kind, digest: digest.digest('hex') });
  }
}

/** Parses a stored entry. @throws DecodeError or ConfigError if it is invalid. */
export function readEntry({ definition, meta }: RawEntry): RedBeatEntry {
  return { ...readDefinition(definition.toString()), ...readMeta(meta?.toString() ?? null) };
}

/** Returns the schedule of a stored definition, or null if that is missing or invalid. */
function trySchedule(text: string | null): Schedule | null {
  return text === null ? null : tryOr(() => readDefinition(text).schedule, null);
}

/** Parses the `meta` field. Returns null if it is missing or invalid. */
function tryReadMeta(text: string | null): RedBeatRuns | null {
  return text === null ? null : tryOr(() => readMeta(text), null);
}
