/**
 * The writes that pause, resume, restart and cancel a job, for managers and workers. Each is one script, which writes the
 * job's keys, its task's state and the index together. The caller inspects the job, and decides from that. If the job has
 * changed since, the script writes nothing, and the caller starts over (`untilApplied`).
 */
import type { StoredMetas } from '../../../../backend/backend.ts';
import { IllegalStateError, TaskRevokedError } from '../../../../errors.ts';
import { toWireException, type WireException } from '../../../../protocol/exceptions.ts';
import type { ResultRecord, TaskMeta } from '../../../../protocol/result-meta.ts';
import { FAILURE, PENDING, READY_STATES, REVOKED, SUCCESS } from '../../../../protocol/states.ts';
import type { RedisPort } from '../../../../redis/base/port.ts';
import { writeCheckpoint } from '../format/checkpoint-format.ts';
import type { JobKeys } from '../format/keys.ts';
import { isCancelled, nowIso, withoutExpiry, type JobMeta } from '../format/meta.ts';
import { writeMessage, writeRecord, type MessageRecord, type RecordChanges } from '../format/record.ts';
import { PAUSED, type JobStatus } from '../format/status.ts';
import { CANCEL, FAIL, INSPECT, PAUSE, REQUEUE, RESTART, RESUME, SHELVE, UNPAUSE } from './action-scripts.ts';
import type { Action, Successor, Versions } from './action-scripts.ts';
import { indexEntry } from './job-index.ts';
import { parseSnapshot, type JobSnapshot } from './known-job.ts';
import type { NewJob } from './scripts.ts';
import { changeOf, metaOf, withStatus, type Origin } from './transitions.ts';

/** A job and its task's state, as they were at one instant. */
export interface InspectedJob extends JobSnapshot {
  /** The task's state, or the error with which it cannot be read. */
  readonly task: TaskMeta | Error;
  readonly versions: Versions;
}

/** The data with which a job stops for a pause. */
export interface Pause {
  readonly message: MessageRecord;
  /** The checkpoint that came in the message, or null. */
  readonly checkpoint: unknown;
  /** The result of the state PAUSED. */
  readonly progress: unknown;
  readonly fields: RecordChanges;
}

/**
 * The outcome of a worker's pause. `resumed`: the job was already resumed under another id. `runs on`: the request was
 * withdrawn in the meantime.
 */
export type Shelving = 'shelved' | 'resumed' | 'runs on' | 'cancelled';

const MAX_ATTEMPTS = 100;

/** Repeats an attempt at an action for as long as it returns null, which means that the job has changed. */
export async function untilApplied<Result>(id: string, attempt: () => Promise<Result | null>): Promise<Result> {
  for (let attempts = 0; attempts < MAX_ATTEMPTS; attempts += 1) {
    const result = await attempt();
    if (result !== null) return result;
  }
  throw new IllegalStateError(`job ${id} keeps being changed by other programs`);
}

/** Unless it says otherwise, an action returns false if the job has changed since it was inspected. */
export class JobActions {
  readonly #redis: RedisPort;
  readonly #keys: JobKeys;
  readonly #metas: StoredMetas;

  constructor(redis: RedisPort, keys: JobKeys, metas: StoredMetas) {
    this.#redis = redis;
    this.#keys = keys;
    this.#metas = metas;
  }

  async inspect(id: string): Promise<InspectedJob> {
    const { snapshot, payload, ...versions } = await INSPECT.run(this.#redis, this.#keys, id, this.#metas.key(id));
    const task = await this.#metas.read(id, payload).catch((error: unknown) => error as Error);
    return { ...parseSnapshot(this.#keys, id, snapshot), task, versions };
  }

  /** Sets the pause flag. @param status - the job's status with that flag, or null to leave it to a manager's check */
  requestPause(job: InspectedJob, taskName: string, status: JobStatus | null): Promise<boolean> {
    return PAUSE.run(this.#redis, this.#keys, this.#action(job, undefined, status), writeCheckpoint(taskName, null));
  }

  /** Also returns false if the job has stopped for its pause. @param status - the job's status without the flag */
  async withdrawPause(job: InspectedJob, status: JobStatus | null): Promise<boolean> {
    const { record } = job.stored;
    if ((record?.shelvedAt ?? record?.resumedAs) != null) return false;
    return UNPAUSE.run(this.#redis, this.#keys, this.#action(job, undefined, status));
  }

  /** Completes a pause, after which the job needs no message on the broker. Returns null if the job has changed. */
  async shelve(job: InspectedJob, { message, checkpoint, progress, fields }: Pause): Promise<Shelving | null> {
    const { id, record } = job.stored;
    if (record?.resumedAs != null) return 'resumed';
    const [meta, now] = [metaOf(this.#keys, id, job.known), nowIso()];
    const paused = withStatus(meta, message, 'paused', { paused_at: meta.paused_at ?? now });
    if (paused === undefined) return 'cancelled';
    const { redis, encode } = this.#metas.writer();
    const { groupId, parentId } = message;
    const encoded = encode({ taskId: id, state: PAUSED, result: progress, groupId, parentId, traceback: null });
    // PAUSED gets no TTL, because a pause can last longer than results are kept. If an earlier call with this id has
    // stored SUCCESS, that stays, as in Celery.
    const state = stateOf(job) === SUCCESS ? undefined : { ...encoded, expiresSeconds: 0 };
    const action = { ...this.#action(job, paused, 'paused'), state };
    const pairs = writeRecord({ ...fields, message: writeMessage(message), shelvedAt: now });
    const result = await SHELVE.run(redis, this.#keys, action, writeCheckpoint(message.task, checkpoint), pairs);
    return result === 'changed' ? null : result;
  }

  /**
   * Hands a job over to its successor. It can be repeated with the same one. Also returns false if the job is cancelled, or has
   * another successor.
   *
   * @param origin - the job's message, or null if the job has ended, and so keeps its status
   */
  async resume(job: InspectedJob, origin: Origin | null, successor: Successor): Promise<boolean> {
    const { id, record } = job.stored;
    const meta = metaOf(this.#keys, id, job.known);
    const isRepeated = record?.resumedAs === successor.id && successor.job === undefined;
    if ((record?.resumedAs ?? successor.id) !== successor.id || (isCancelled(meta) && !isRepeated)) return false;
    // If this call is a repeat, the successor may have ended, and given its outcome to this job. That status must stay.
    const isOpen = origin !== null && meta.completed_at == null;
    const resumed = isOpen
      ? withStatus(meta, origin, 'resumed', { resumed_as: successor.id, paused: false })
      : undefined;
    return RESUME.run(this.#redis, this.#keys, this.#action(job, resumed, resumed ? 'resumed' : null), successor);
  }

  /**
   * Creates the job that runs a finished job again.
   * @param givenId - that job's id, or the former id that the caller has used
   */
  restart(job: InspectedJob, next: NewJob, givenId: string): Promise<boolean> {
    return RESTART.run(this.#redis, this.#keys, this.#action(job, undefined, null), next, givenId);
  }

  /** Makes a failed job pending. The caller must then send its dead letter, and a manager does that if the caller dies. */
  requeue(job: InspectedJob, deadLetter: string): Promise<boolean> {
    const { id } = job.stored;
    const meta = { ...metaOf(this.#keys, id, job.known), status: 'pending', completed_at: null };
    const { redis, encode } = this.#metas.writer();
    const state = encode({ taskId: id, state: PENDING, result: null, traceback: null, children: [], dateDone: null });
    const fields = writeRecord({ deadLetter, requeuedAtMs: Date.now() });
    return REQUEUE.run(redis, this.#keys, { ...this.#action(job, meta, 'pending'), state }, fields);
  }

  /**
   * Cancels a job. The caller must then stop its run or end it, and cancel its children. The index lists the job as stopping, so
   * that a manager does that if the caller dies.
   *
   * @param fields - changes to the record of a purged job, which the upkeep then checks too
   */
  cancel(job: InspectedJob, result = REVOKED_RECORD.result, fields: RecordChanges = {}): Promise<boolean> {
    const { id } = job.stored;
    const meta = metaOf(this.#keys, id, job.known);
    const { entry, ...action } = this.#action(job, { ...withoutExpiry(meta), status: 'cancelled' }, 'cancelled');
    const { redis, encode } = this.#metas.writer();
    const state = READY_STATES.has(stateOf(job)) ? undefined : encode({ ...REVOKED_RECORD, taskId: id, result });
    const stopping = entry && { ...entry, isStopping: true };
    return CANCEL.run(redis, this.#keys, { ...action, state, entry: stopping }, writeRecord(fields));
  }

  /** Fails a job whose message is gone. The caller must then end it. */
  fail(job: InspectedJob, result: WireException): Promise<boolean> {
    const { id } = job.stored;
    const meta = metaOf(this.#keys, id, job.known);
    const action = this.#action(job, { ...withoutExpiry(meta), status: 'failed' }, 'failed');
    const { redis, encode } = this.#metas.writer();
    const record = { taskId: id, state: FAILURE, result, traceback: null, children: [] };
    return FAIL.run(redis, this.#keys, { ...action, state: stateOf(job) === SUCCESS ? undefined : encode(record) });
  }

  /** @param meta - the new meta, or undefined to keep it @param status - the status in the index, or null to keep it */
  #action({ stored, known, versions }: InspectedJob, meta: JobMeta | undefined, status: JobStatus | null): Action {
    const { id } = stored;
    const entry = status === null ? null : indexEntry(id, { ...stored.meta, ...meta }, status);
    return { ...changeOf(id, known, meta, null), entry, versions, stateKey: this.#metas.key(id) };
  }
}

const REVOKED_RECORD = {
  state: REVOKED,
  result: toWireException(new TaskRevokedError('revoked')),
  traceback: null,
  children: [],
} as const satisfies Omit<ResultRecord, 'taskId'>;

function stateOf({ task }: InspectedJob): string {
  return task instanceof Error ? '' : task.status;
}
