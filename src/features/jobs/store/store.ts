/**
 * Reads and writes the stored data of jobs. Writes never overwrite concurrent changes by a Python manager or another
 * worker. These keys are the source of truth, and the job index is derived from them.
 */
import { ANY_CALL } from '../../../backend/progress.ts';
import { PROGRESS } from '../../../backend/redis/scripts.ts';
import type { RedisArgument, RedisPort } from '../../../redis/base/port.ts';
import { isoformat, parseIso8601 } from '../../../protocol/values/iso8601.ts';
import { DecodeError, IllegalStateError, RedisReplyError } from '../../../errors.ts';
import { writeCheckpoint } from './checkpoint.ts';
import { JobIndex } from './job-index.ts';
import { readSteps, waitsForTask } from './journal.ts';
import type { JobKeys } from './keys.ts';
import { readMeta, writeMeta, type JobMeta } from './meta.ts';
import { FIELD, packMessage, readMessage, unpackMessage, writeMessage, type MessageRecord } from './record.ts';
import {
  CREATE,
  EXTEND_TTL,
  NAME_RERUN,
  NAME_SUCCESSOR,
  SET_FIELDS,
  PAUSE,
  REPLACE,
  SHELVE,
  START,
  UNPAUSE,
} from './scripts.ts';
import type { Candidate, ReadLimits, ShelveResult, StartResult } from './scripts.ts';
import type { JobStatus } from './status.ts';
import { readJobs, textOf, type SizedJob, type StoredJob } from './stored-job.ts';
import { isOutage } from '../../../redis/base/classify-error.ts';

export type { ShelveResult as Shelving, SizedJob, StartResult as Start, StoredJob };

type RecordFields = Readonly<Partial<Record<keyof typeof FIELD, string>>>;

/** Number of jobs to read per round trip. */
const CHUNK = 200;
const MAX_REPLACE_ATTEMPTS = 20;

export class JobStore {
  readonly keys: JobKeys;
  readonly redis: RedisPort;
  readonly index: JobIndex;
  readonly #revoke: ((ids: string[]) => Promise<unknown>) | undefined;

  /** @param revoke - needed to cancel jobs */
  constructor(redis: RedisPort, keys: JobKeys, revoke?: (ids: string[]) => Promise<unknown>) {
    this.#revoke = revoke;
    this.redis = redis;
    this.keys = keys;
    this.index = new JobIndex(redis, keys);
  }

  /**
   * Reads several jobs.
   * @param extraKey - returns the name of an additional string key to read with each job
   */
  async read(ids: readonly string[], extraKey?: (id: string) => string): Promise<StoredJob[]> {
    const jobs: StoredJob[] = [];
    for (let from = 0; from < ids.length; from += CHUNK)
      jobs.push(...(await readJobs(this, ids.slice(from, from + CHUNK), { extraKey })));
    return jobs;
  }

  /** Like `read`, but stops when the size limit is reached. At least one job is always read. */
  async readFirst(ids: readonly string[], extraKey: (id: string) => string, limits: ReadLimits): Promise<SizedJob[]> {
    return ids.length === 0 ? [] : readJobs(this, ids.slice(0, CHUNK), { extraKey, limits });
  }

  async readOne(id: string): Promise<StoredJob> {
    return (await readJobs(this, [id]))[0] as StoredJob;
  }

  /** Stores a new job before its message is sent. Returns false if a job with this id already exists. */
  async create(id: string, meta: JobMeta, message: MessageRecord, etaMs: number | null): Promise<boolean> {
    const fields: RedisArgument[] = [...(await packMessage(message)), FIELD.isSent, '0'];
    if (etaMs !== null) fields.push(FIELD.eta, String(etaMs));
    return CREATE.run(this.redis, this.keys, id, writeMeta(meta), this.#ttlAfter(etaMs), fields);
  }

  /**
   * Updates a job's meta with compare-and-set, so that concurrent changes are preserved. An unreadable meta is
   * replaced. Returns the new meta, or null if it was left unchanged.
   *
   * @param change - returns the new meta, or undefined to leave it unchanged
   * @param options.isPersistent - stores the meta without a TTL, which is needed while the job is paused
   */
  async changeMeta(
    id: string,
    change: (meta: JobMeta) => JobMeta | undefined,
    options: { readonly isPersistent?: boolean } = {},
  ): Promise<JobMeta | null> {
    const key = this.keys.meta(id);
    const seconds = options.isPersistent === true ? 0 : this.keys.settings.metaSeconds;
    for (let attempts = 0; attempts < MAX_REPLACE_ATTEMPTS; attempts += 1) {
      // Read raw bytes, because REPLACE below writes only if Redis still has exactly this value. Decoding invalid UTF-8
      // to a string would alter it, and the comparison would then fail on every attempt.
      const found = await this.redis.commandBuffers('MGET', key, this.keys.legacyMeta(id));
      const [bytes, legacyBytes] = found as (Buffer | null)[];
      const current = tryReadMeta(key, textOf(bytes));
      const changed = change(current ?? tryReadMeta(this.keys.legacyMeta(id), textOf(legacyBytes)) ?? {});
      if (changed === undefined) return null;
      if (await REPLACE.run(this.redis, key, bytes ?? null, writeMeta(changed), seconds)) return changed;
    }
    throw new IllegalStateError(`${key} keeps being changed by other programs`);
  }

  /** Sets fields of the hash `celeriac:job:<id>`, and extends its TTL to at least `celeriac_job_meta_expires`. */
  async setRecord(id: string, fields: RecordFields): Promise<void> {
    const pairs = pairsOf(fields);
    if (pairs.length === 0) return;
    await SET_FIELDS.run(this.redis, this.keys, id, pairs);
  }

  /** Extends the TTL of a waiting job's keys, so that they expire only after the given time (Unix milliseconds). */
  async extendTtl(id: string, timeMs: number): Promise<void> {
    const { redis, keys } = this;
    const progress = { key: keys.checkpoint(id), hash: keys.results(id), call: ANY_CALL };
    await Promise.all([
      EXTEND_TTL.run(redis, keys, id, this.#ttlAfter(timeMs)),
      PROGRESS.run(redis, progress, {
        kind: 'extend',
        seconds: this.#ttlAfter(timeMs, keys.settings.checkpointSeconds),
      }),
    ]);
  }

  /** Records that no worker is running the job. */
  async clearWorker(id: string): Promise<void> {
    await this.redis.command('HDEL', this.keys.record(id), FIELD.instance, FIELD.worker);
  }

  /** Returns the job's original message, or null if it was not stored. @throws DecodeError if the message is corrupt */
  async message(id: string): Promise<MessageRecord | null> {
    const key = this.keys.record(id);
    const fields = await this.redis.commandBuffers('HMGET', key, FIELD.message, FIELD.packedMessage);
    const [plain, packed] = fields as (Buffer | null)[];
    if (plain != null) return readMessage(key, plain.toString());
    return packed == null ? null : unpackMessage(key, packed);
  }

  /** Like `message`, but returns null for a corrupt message, so that the caller can still finish the job. */
  async messageIfValid(id: string): Promise<MessageRecord | null> {
    try {
      return await this.message(id);
    } catch (error) {
      if (error instanceof DecodeError || (error instanceof RedisReplyError && error.reply === 'WRONGTYPE'))
        return null;
      throw error;
    }
  }

  /** Stores a job's message, unless one is already stored. */
  async storeMessage(id: string, message: MessageRecord): Promise<void> {
    const key = this.keys.record(id);
    // The message is usually stored already, so check first to avoid serializing and sending it again.
    const kept = await this.redis.pipeline([
      ['HEXISTS', key, FIELD.message],
      ['HEXISTS', key, FIELD.packedMessage],
    ]);
    if (kept.includes(1)) return;
    const [field, value] = await packMessage(message);
    await this.redis.transaction([
      ['HSETNX', key, field, value],
      ['EXPIRE', key, this.keys.settings.metaSeconds],
    ]);
  }

  /** Records which worker is running a job, unless the job was canceled or already resumed under another id. */
  start(id: string, fields: RecordFields): Promise<StartResult> {
    return START.run(this.redis, this.keys, id, pairsOf(fields));
  }

  /**
   * Stores the message of a job that has stopped for a pause, and removes the TTL from all keys that are needed to
   * resume it.
   *
   * @param given - the checkpoint that was passed in the message, or null if there was none
   */
  shelve(id: string, message: MessageRecord, given: unknown): Promise<ShelveResult> {
    const checkpoint = writeCheckpoint(message.task, given);
    return SHELVE.run(this.redis, this.keys, id, { time: nowIso(), message: writeMessage(message), checkpoint });
  }

  /**
   * Records which new job resumes the job `id`. Returns the candidate, or the new job that another caller recorded
   * first. Returns null if the old job was started or canceled after the caller read it.
   */
  async nameSuccessor(id: string, candidate: Candidate): Promise<Pick<Candidate, 'id' | 'isSent'> | null> {
    const successor = await NAME_SUCCESSOR.run(this.redis, this.keys, id, candidate);
    return successor.id === '' ? null : successor;
  }

  /**
   * Assigns the id under which a finished job is rerun. Returns `newId`, or the id that an earlier caller assigned.
   *
   * @param previous - id of the job's previous rerun, which has finished
   */
  nameRerun(id: string, newId: string, previous: string | null): Promise<string> {
    return NAME_RERUN.run(this.redis, this.keys, id, newId, previous);
  }

  /**
   * Sets the pause flag `job:pause:<id>`. A running job stops the next time it checks the flag, and a queued job does
   * not start.
   */
  async setPause(id: string, taskName: string): Promise<void> {
    await PAUSE.run(this.redis, this.keys, id, writeCheckpoint(taskName, null));
  }

  /**
   * Cancels a job, so that it can no longer be started, paused or resumed. It also sets the pause flag, so a running
   * job stops at the latest when it next checks that flag.
   */
  async cancel(id: string): Promise<void> {
    await this.changeMeta(id, (meta) => ({ ...meta, status: 'cancelled' }));
    await this.redis.command('SET', this.keys.pause(id), '1', 'EX', this.keys.settings.pauseSeconds);
  }

  /**
   * Cancels the pause request of a job that is still running or queued. Returns false if it is too late: the job has
   * already stopped and stored its message, or has been resumed as a new job.
   */
  unpause(id: string): Promise<boolean> {
    return UNPAUSE.run(this.redis, this.keys, id);
  }

  /**
   * Replaces a job's meta with a tombstone that keeps the job from starting. The tombstone lives as long as the job's
   * message may still be queued.
   */
  async writeTombstone(id: string, etaMs: number | null): Promise<void> {
    const meta = writeMeta({ status: 'cancelled', forgotten: true });
    await this.redis.command('SET', this.keys.meta(id), meta, 'EX', this.#ttlAfter(etaMs));
  }

  /** Revokes the tasks for which a job's steps wait. */
  async revokeChildren(id: string): Promise<void> {
    const ids = ((await readSteps(this, id)) ?? []).filter(waitsForTask).map(({ taskId }) => taskId);
    if (ids.length > 0) await this.#revoke?.(ids);
  }

  /** Deletes the checkpoint, steps and item results of one call, or else of all calls with this id. */
  async forgetProgress(id: string, call?: string): Promise<void> {
    const [key, hash] = [this.keys.checkpoint(id), this.keys.results(id)];
    await (call === undefined
      ? this.delete(key, hash)
      : PROGRESS.run(this.redis, { key, hash, call }, { kind: 'clear' }));
  }

  async delete(...keys: string[]): Promise<void> {
    if (keys.length > 0) await this.redis.command('DEL', ...keys);
  }

  /**
   * Stores the final status in `celeriac:job:<id>` and deletes the pause flag. Also sets the normal TTL on the job's
   * keys, which have none while a job is paused.
   */
  async release(id: string, end: { readonly status: JobStatus; readonly completedAt: string }): Promise<void> {
    const { keys } = this;
    const { checkpointSeconds, metaSeconds, isCheckpointTtlGiven } = keys.settings;
    // A failed job can be resumed for as long as it is kept.
    const isExtended = end.status === 'failed' && isCheckpointTtlGiven !== true;
    const progressSeconds = isExtended ? Math.max(checkpointSeconds, metaSeconds) : checkpointSeconds;
    const replies = await this.redis.pipeline([
      ['DEL', keys.pause(id)],
      ['HSET', keys.record(id), FIELD.hasEnded, '1', FIELD.endedAs, end.status, FIELD.endedAt, end.completedAt],
      ['HDEL', keys.record(id), FIELD.shelvedAt, FIELD.instance, FIELD.worker, FIELD.acksLate, FIELD.isSucceeding],
      ['EXPIRE', keys.record(id), keys.settings.metaSeconds],
      ['EXPIRE', keys.meta(id), keys.settings.metaSeconds],
      ['EXPIRE', keys.checkpoint(id), progressSeconds],
      ['EXPIRE', keys.results(id), progressSeconds],
    ]);
    const refusal = replies.find(isOutage);
    if (refusal instanceof Error) throw refusal;
  }

  #ttlAfter(timeMs: number | null, seconds = this.keys.settings.metaSeconds): number {
    const restMs = Math.max(0, (timeMs ?? 0) - Date.now());
    return seconds + Math.ceil(restMs / 1000);
  }
}

function pairsOf(fields: RecordFields): string[] {
  return Object.entries(fields).flatMap(([name, value]) => [FIELD[name as keyof typeof FIELD], value]);
}

function tryReadMeta(key: string, text: string | null): JobMeta | null {
  try {
    return readMeta(key, text);
  } catch {
    return null;
  }
}

/** Returns the current time in the format of Python's `datetime.now(timezone.utc).isoformat()`. */
export function nowIso(): string {
  return isoformat(Date.now());
}

/** Parses a timestamp from a job's meta to Unix milliseconds. A timestamp without an offset is read as UTC. */
export function parseTimestamp(text: unknown): number | null {
  return typeof text === 'string' ? (parseIso8601(text)?.epochMs ?? null) : null;
}
