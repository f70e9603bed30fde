/**
 * Reads and writes the stored data of jobs. A write never loses what a Python manager or another worker wrote meanwhile.
 * These keys are the truth; the index follows them.
 */
import type { RedisArgument, RedisPort } from '../redis/base/port.ts';
import { isoformat, parseIso8601 } from '../protocol/values/iso8601.ts';
import { DecodeError, IllegalStateError, RedisReplyError } from '../errors.ts';
import { writeCheckpoint } from './checkpoint.ts';
import { JobIndex } from './job-index.ts';
import type { JobKeys } from './keys.ts';
import { readMeta, writeMeta, type JobMeta } from './meta.ts';
import { FIELD, packMessage, readMessage, unpackMessage, writeMessage, type MessageRecord } from './record.ts';
import { CREATE, KEEP, NAME_RERUN, NAME_SUCCESSOR, NOTE, PAUSE, REPLACE, SHELVE, START, UNPAUSE } from './scripts.ts';
import type { Candidate, Room, Shelving, Start } from './scripts.ts';
import type { JobStatus } from './status.ts';
import { readJobs, textOf, type SizedJob, type StoredJob } from './stored-job.ts';

export type { Shelving, SizedJob, Start, StoredJob };

type RecordFields = Readonly<Partial<Record<keyof typeof FIELD, string>>>;

/** Jobs in one round trip. */
const CHUNK = 200;
const REPLACE_TRIES = 20;

export class JobStore {
  readonly keys: JobKeys;
  readonly redis: RedisPort;
  readonly index: JobIndex;

  constructor(redis: RedisPort, keys: JobKeys) {
    this.redis = redis;
    this.keys = keys;
    this.index = new JobIndex(redis, keys);
  }

  /** @param furtherKey - of a text that is read along with each job. */
  async read(ids: readonly string[], furtherKey?: (id: string) => string): Promise<StoredJob[]> {
    const jobs: StoredJob[] = [];
    for (let from = 0; from < ids.length; from += CHUNK)
      jobs.push(...(await readJobs(this, ids.slice(from, from + CHUNK), { furtherKey })));
    return jobs;
  }

  /** As `read`, of as many of the first ids as fit, but one at least. */
  async readFirst(ids: readonly string[], furtherKey: (id: string) => string, room: Room): Promise<SizedJob[]> {
    return ids.length === 0 ? [] : readJobs(this, ids.slice(0, CHUNK), { furtherKey, room });
  }

  async readOne(id: string): Promise<StoredJob> {
    return (await readJobs(this, [id]))[0] as StoredJob;
  }

  /** Describes a job whose message is about to be sent. False: there is one of that id already. */
  async create(id: string, meta: JobMeta, message: MessageRecord, etaMs: number | null): Promise<boolean> {
    const fields: RedisArgument[] = [...(await packMessage(message)), FIELD.isSent, '0'];
    if (etaMs !== null) fields.push(FIELD.eta, String(etaMs));
    return CREATE.run(this.redis, this.keys, id, writeMeta(meta), this.#secondsBeyond(etaMs), fields);
  }

  /**
   * Changes a job's meta, keeping what others have written there; a meta that cannot be read is replaced. Returns the new one,
   * or null where it was left as it is.
   *
   * @param change - gives undefined to leave it as it is.
   * @param options.isForEver - no time to live, as long as the job is paused.
   */
  async changeMeta(
    id: string,
    change: (meta: JobMeta) => JobMeta | undefined,
    options: { readonly isForEver?: boolean } = {},
  ): Promise<JobMeta | null> {
    const key = this.keys.meta(id);
    const seconds = options.isForEver === true ? 0 : this.keys.settings.metaSeconds;
    for (let tries = 0; tries < REPLACE_TRIES; tries += 1) {
      // As bytes, so that the comparison also matches a value that is not UTF-8.
      const found = await this.redis.commandBuffers('MGET', key, this.keys.legacyMeta(id));
      const [bytes, legacyBytes] = found as (Buffer | null)[];
      const current = tolerantly(key, textOf(bytes));
      const changed = change(current ?? tolerantly(this.keys.legacyMeta(id), textOf(legacyBytes)) ?? {});
      if (changed === undefined) return null;
      if (await REPLACE.run(this.redis, key, bytes ?? null, writeMeta(changed), seconds)) return changed;
    }
    throw new IllegalStateError(`${key} keeps being changed by other programs`);
  }

  /** Writes some fields of a job's record, which then lives as long as its meta at least. */
  async setRecord(id: string, fields: RecordFields): Promise<void> {
    const pairs = pairsOf(fields);
    if (pairs.length === 0) return;
    await NOTE.run(this.redis, this.keys, id, pairs);
  }

  /** Makes the keys of a waiting job outlive a time, in Unix milliseconds. */
  async keepBeyond(id: string, momentMs: number): Promise<void> {
    await KEEP.run(this.redis, this.keys, id, this.#secondsBeyond(momentMs));
  }

  /** Notes that no worker runs the job. */
  async leave(id: string): Promise<void> {
    await this.redis.command('HDEL', this.keys.record(id), FIELD.instance, FIELD.worker);
  }

  /** The message that a job was sent with; null if it was not kept. @throws DecodeError if it is damaged. */
  async message(id: string): Promise<MessageRecord | null> {
    const key = this.keys.record(id);
    const fields = await this.redis.commandBuffers('HMGET', key, FIELD.message, FIELD.packedMessage);
    const [plain, packed] = fields as (Buffer | null)[];
    if (plain != null) return readMessage(key, plain.toString());
    return packed == null ? null : unpackMessage(key, packed);
  }

  /** As `message`; null for a damaged message too, so that the job can still be ended. */
  async messageIfSound(id: string): Promise<MessageRecord | null> {
    try {
      return await this.message(id);
    } catch (error) {
      if (error instanceof DecodeError || (error instanceof RedisReplyError && error.reply === 'WRONGTYPE'))
        return null;
      throw error;
    }
  }

  /** Keeps a job's message, unless one is kept. */
  async keepMessage(id: string, message: MessageRecord): Promise<void> {
    const key = this.keys.record(id);
    // Usually it is kept already, and packing and sending it again would be wasted.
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

  /** Notes which worker runs a job, unless the job must not start. */
  start(id: string, fields: RecordFields): Promise<Start> {
    return START.run(this.redis, this.keys, id, pairsOf(fields));
  }

  /**
   * Stores the message of a paused job, and keeps everything that a resume needs.
   *
   * @param given - the checkpoint that came with the message; null for none.
   */
  shelve(id: string, message: MessageRecord, given: unknown): Promise<Shelving> {
    const checkpoint = writeCheckpoint(message.task, given);
    return SHELVE.run(this.redis, this.keys, id, { time: nowText(), message: writeMessage(message), checkpoint });
  }

  /** The job's successor: the candidate, or an earlier one. Null: the job was started or cancelled since it was read. */
  async nameSuccessor(id: string, candidate: Candidate): Promise<Pick<Candidate, 'id' | 'isSent'> | null> {
    const successor = await NAME_SUCCESSOR.run(this.redis, this.keys, id, candidate);
    return successor.id === '' ? null : successor;
  }

  /**
   * The id under which an ended job runs again: `newId`, or that of an earlier caller.
   *
   * @param previous - the job's last rerun, which has ended.
   */
  nameRerun(id: string, newId: string, previous: string | null): Promise<string> {
    return NAME_RERUN.run(this.redis, this.keys, id, newId, previous);
  }

  /** Asks a job to stop at its next pause point, or not to start. */
  async setPause(id: string, taskName: string): Promise<void> {
    await PAUSE.run(this.redis, this.keys, id, writeCheckpoint(taskName, null));
  }

  /** From now on the job is not started, shelved or resumed. A run stops at its next pause point at the latest. */
  async cancel(id: string): Promise<void> {
    await this.changeMeta(id, (meta) => ({ ...meta, status: 'cancelled' }));
    await this.redis.command('SET', this.keys.pause(id), '1', 'EX', this.keys.settings.pauseSeconds);
  }

  /** Withdraws the pause of a job that still runs or waits. False: the job is shelved or has a successor by now. */
  unpause(id: string): Promise<boolean> {
    return UNPAUSE.run(this.redis, this.keys, id);
  }

  /** Reduces a job's meta to a mark that it must not start, for as long as its message may wait. */
  async bury(id: string, etaMs: number | null): Promise<void> {
    const meta = writeMeta({ status: 'cancelled', forgotten: true });
    await this.redis.command('SET', this.keys.meta(id), meta, 'EX', this.#secondsBeyond(etaMs));
  }

  /** Deletes the checkpoint and the item results. */
  async forgetProgress(id: string): Promise<void> {
    await this.delete(this.keys.checkpoint(id), this.keys.results(id));
  }

  async delete(...keys: string[]): Promise<void> {
    if (keys.length > 0) await this.redis.command('DEL', ...keys);
  }

  /** Notes the end in the record, and gives every key of the job its ordinary time to live. */
  async release(id: string, end: { readonly status: JobStatus; readonly completedAt: string }): Promise<void> {
    const { keys } = this;
    await this.redis.pipeline([
      ['DEL', keys.pause(id)],
      ['HSET', keys.record(id), FIELD.hasEnded, '1', FIELD.endedAs, end.status, FIELD.endedAt, end.completedAt],
      ['HDEL', keys.record(id), FIELD.shelvedAt, FIELD.instance, FIELD.worker, FIELD.acksLate],
      ['EXPIRE', keys.record(id), keys.settings.metaSeconds],
      ['EXPIRE', keys.meta(id), keys.settings.metaSeconds],
      ['EXPIRE', keys.checkpoint(id), keys.settings.checkpointSeconds],
      ['EXPIRE', keys.results(id), keys.settings.checkpointSeconds],
    ]);
  }

  #secondsBeyond(momentMs: number | null): number {
    const restMs = Math.max(0, (momentMs ?? 0) - Date.now());
    return this.keys.settings.metaSeconds + Math.ceil(restMs / 1000);
  }
}

function pairsOf(fields: RecordFields): string[] {
  return Object.entries(fields).flatMap(([name, value]) => [FIELD[name as keyof typeof FIELD], value]);
}

function tolerantly(key: string, text: string | null): JobMeta | null {
  try {
    return readMeta(key, text);
  } catch {
    return null;
  }
}

/** Now, as Python's `datetime.now(timezone.utc).isoformat()` has it. */
export function nowText(): string {
  return isoformat(Date.now());
}

/** Unix milliseconds of a time in a job's meta; a text without an offset is UTC. */
export function momentOf(text: unknown): number | null {
  return typeof text === 'string' ? (parseIso8601(text)?.epochMs ?? null) : null;
}
