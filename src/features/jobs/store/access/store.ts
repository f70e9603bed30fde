/**
 * Reads and writes the stored data of jobs. Writes never overwrite concurrent changes by a Python manager or another
 * worker. These keys are the source of truth, and the job index is derived from them.
 */
import { NO_METAS, type StoredMetas } from '../../../../backend/backend.ts';
import type { RedisPort } from '../../../../redis/base/port.ts';
import { Outbox } from '../../../../redis/connection/outbox.ts';
import { copyField, writeCopyNote, type CopyNote } from '../format/carrier.ts';
import { JobActions, untilApplied } from './actions.ts';
import { cancelCalls, openCalls, type Revoke } from './children.ts';
import { JobIndex } from './job-index.ts';
import { ttlAfter, type JobKeys } from '../format/keys.ts';
import { nowIso, parseTimestamp, withoutExpiry, writeMeta } from '../format/meta.ts';
import {
  FIELD,
  nullIfCorrupt,
  packMessage,
  readMessage,
  unpackMessage,
  writeRecord,
  type MessageRecord,
  type RecordChanges,
} from '../format/record.ts';
import { EXTEND_TTL, SET_FIELDS, WAIT, type ReadLimits, type WaitRequest } from './scripts.ts';
import { readJobs, type SizedJob, type StoredJob } from './stored-job.ts';
import { SET_RUN_FIELDS } from './transition-scripts.ts';
import { JobTransitions } from './transitions.ts';

export { nowIso, parseTimestamp };
export type { SizedJob, StoredJob };

/** Number of jobs to read per round trip. */
const CHUNK = 200;

export class JobStore {
  readonly keys: JobKeys;
  readonly redis: RedisPort;
  readonly index: JobIndex;
  readonly transitions: JobTransitions;
  readonly actions: JobActions;
  readonly #outbox: Outbox;
  readonly #revoke: Revoke | undefined;

  /** @param ports - needed for actions on jobs */
  constructor(redis: RedisPort, keys: JobKeys, ports?: { readonly revoke: Revoke; readonly metas: StoredMetas }) {
    this.#revoke = ports?.revoke;
    this.redis = redis;
    this.keys = keys;
    this.index = new JobIndex(redis, keys);
    this.#outbox = new Outbox(redis);
    const results = ports?.metas.writer().redis ?? redis;
    this.transitions = new JobTransitions(this.#outbox, results === redis ? this.#outbox : new Outbox(results), keys);
    this.actions = new JobActions(redis, keys, ports?.metas ?? NO_METAS);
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

  /** Sets fields of the hash `celeriac:job:<id>`, and extends its TTL to at least `celeriac_job_meta_expires`. */
  async setRecord(id: string, fields: RecordChanges): Promise<void> {
    const pairs = writeRecord(fields);
    if (pairs.length === 0) return;
    await SET_FIELDS.run(this.#outbox, this.keys, id, pairs);
  }

  /** Extends the TTL of a waiting job's keys, so that they expire only after the given time (Unix milliseconds). */
  async extendTtl(id: string, timeMs: number): Promise<void> {
    await EXTEND_TTL.run(this.redis, this.keys, id, timeMs);
  }

  /** Records that a started job waits for its next run, and makes its keys outlast that wait. */
  async setWaiting(id: string, request: WaitRequest): Promise<void> {
    await WAIT.run(this.#outbox, this.keys, id, request);
  }

  /**
   * Like `setRecord`, but only while the run that this carrier has started is the job's latest.
   *
   * @param unlessCancelled - write nothing, and return true, if the job was cancelled before that run marked its end
   */
  setRunFields(id: string, carrier: string, fields: RecordChanges, unlessCancelled = false): Promise<boolean> {
    return SET_RUN_FIELDS.run(this.#outbox, this.keys, id, carrier, writeRecord(fields), unlessCancelled);
  }

  async noteCopy(id: string, tag: string, note: CopyNote): Promise<void> {
    await SET_FIELDS.run(this.#outbox, this.keys, id, [copyField(tag), writeCopyNote(note)]);
  }

  /** Records that no worker is running the job. */
  async clearWorker(id: string): Promise<void> {
    await this.redis.command('HDEL', this.keys.record(id), FIELD.instance, FIELD.worker);
  }

  /**
   * Returns the job's original message, or null if it was not stored. To continue a job, use ../resumes/current-call.ts.
   * @throws DecodeError if the message is corrupt
   */
  async message(id: string): Promise<MessageRecord | null> {
    const key = this.keys.record(id);
    const fields = await this.redis.commandBuffers('HMGET', key, FIELD.message, FIELD.packedMessage);
    const [plain, packed] = fields as (Buffer | null)[];
    if (plain != null) return readMessage(key, plain.toString());
    return packed == null ? null : unpackMessage(key, packed);
  }

  /** Like `message`, but returns null for a corrupt message, so that the caller can still finish the job. */
  messageIfValid(id: string): Promise<MessageRecord | null> {
    return this.message(id).catch(nullIfCorrupt);
  }

  async hasMessage(id: string): Promise<boolean> {
    const fields = [FIELD.message, FIELD.packedMessage];
    return (await this.redis.pipeline(fields.map((field) => ['HEXISTS', this.keys.record(id), field]))).includes(1);
  }

  /** Stores a job's message, unless one is already stored. */
  async storeMessage(id: string, message: MessageRecord): Promise<void> {
    const key = this.keys.record(id);
    // The message is usually stored already, so check first to avoid serializing and sending it again.
    if (await this.hasMessage(id)) return;
    const [field, value] = await packMessage(message);
    await this.redis.transaction([
      ['HSETNX', key, field, value],
      ['EXPIRE', key, this.keys.settings.metaSeconds],
    ]);
  }

  /** Cancels a job unless it has ended. The caller must revoke it. */
  async cancel(id: string): Promise<void> {
    await untilApplied(id, async () => {
      const job = await this.actions.inspect(id);
      return job.stored.record?.hasEnded === true || (await this.actions.cancel(job)) || null;
    });
  }

  /** Turns an expiry into a cancel, so that a later call under the job's id does not start. */
  cancelIfExpired(id: string): Promise<void> {
    return this.transitions.changeMeta(id, (meta) => (meta.expired === true ? withoutExpiry(meta) : undefined));
  }

  /**
   * Replaces a job's meta with a tombstone that keeps the job from starting. The tombstone lives as long as the job's
   * message may still be queued.
   */
  async writeTombstone(id: string, etaMs: number | null, createdAt: string): Promise<void> {
    // Python job managers sort all metas by `created_at`.
    const meta = writeMeta({ status: 'cancelled', forgotten: true, created_at: createdAt });
    await this.redis.command('SET', this.keys.meta(id), meta, 'EX', ttlAfter(etaMs, this.keys.settings.metaSeconds));
  }

  async revoke(...[ids, options]: Parameters<Revoke>): Promise<void> {
    await this.#revoke?.(ids, options);
  }

  /** Revokes a cancelled job that has a message. The worker that runs or receives it ends the job. */
  async terminate(id: string): Promise<void> {
    await this.revoke([id], { terminate: true });
    // The children come last. If the run saw a child's revoke before its own, it could catch that error and go on.
    await this.revokeChildren(id);
  }

  /** Stops the tasks for which a job's steps wait, except those that belong to other callers. */
  async revokeChildren(id: string): Promise<void> {
    const own = (await openCalls(this, id)).flatMap((call) => (call.isJoined === true ? [] : call.id));
    if (this.#revoke !== undefined) await cancelCalls(this, this.#revoke, own);
  }

  async hasProgress(id: string): Promise<boolean> {
    return (await this.redis.command('EXISTS', this.keys.checkpoint(id), this.keys.results(id))) !== 0;
  }

  /** Deletes the checkpoint, steps and item results of all calls with this id. */
  forgetProgress(id: string): Promise<void> {
    return this.delete(this.keys.checkpoint(id), this.keys.results(id));
  }

  async delete(...keys: string[]): Promise<void> {
    if (keys.length > 0) await this.redis.command('DEL', ...keys);
  }
}
