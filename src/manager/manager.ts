/**
 * Jobs on top of tasks: created, watched, paused, resumed, restarted, cancelled, listed. Counterpart: the job managers that
 * Python applications wrote for themselves on Celery; the keys are theirs (src/jobs/keys.ts), so both kinds may serve the
 * same jobs at the same time.
 *
 * Each verb does its steps in an order in which any of them may be the last one that happens: what is known of a job is
 * written before its message is sent, and a successor is named before its message is sent.
 */
import type { Backend } from '../backend/backend.ts';
import { brokerSettings } from '../broker/base/settings.ts';
import type { Celeriac } from '../client/app.ts';
import { BackendError, JobConflictError, JobNotFoundError } from '../errors.ts';
import { readCheckpoint, savedAtOf } from '../jobs/checkpoint.ts';
import { CANCELLED, closeJob } from '../jobs/ending.ts';
import { jobKeysAt } from '../jobs/keys.ts';
import { forgetJob } from '../jobs/forget.ts';
import { FINAL_STATUSES, PAUSED, readStatus } from '../jobs/status.ts';
import { JobStore, nowText, type StoredJob } from '../jobs/store.ts';
import { loads } from '../protocol/serializers/json.ts';
import { REVOKED } from '../protocol/states.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { JobArchive } from './archive.ts';
import { createJob, type CreateJobOptions } from './creation.ts';
import { JobEndings } from './endings.ts';
import { jobEvents } from './events.ts';
import { JobSender } from './job-sender.ts';
import { isHalfCancelled, isJobId, indexEntryOf, type Job } from './job.ts';
import { JobList, type JobPage, type JobQuery } from './list.ts';
import { Members } from '../jobs/members.ts';
import { JobReader } from './reader.ts';
import { Repair } from './repair.ts';
import { conflict, Resumption } from './resumption.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { sleep } from '../util/async/sleep.ts';

export type { CreateJobOptions };

export interface JobLogOptions {
  /** How many of the last lines. @defaultValue 100 */
  readonly tail?: number;
}

/** How far a job got. */
export interface JobCheckpoint {
  /** ISO 8601, UTC; null where nothing is saved, or the time was not noted. */
  readonly savedAt: string | null;
  readonly data: unknown;
}

/** One line of `task.log`. */
export interface JobLogLine {
  readonly timestamp: string | null;
  readonly level: string | null;
  readonly message: string;
  readonly [field: string]: unknown;
}

/** A worker that has not noted the end of its job by then is dead. */
const CLOSING_MS = 2000;
const LOOK_MS = 10;

interface Opened {
  readonly backend: Backend;
  readonly store: JobStore;
  readonly reader: JobReader;
  readonly list: JobList;
  readonly repair: Repair;
  readonly endings: JobEndings;
  readonly sender: JobSender;
  readonly resumption: Resumption;
  readonly archive: JobArchive;
}

export class JobManager {
  readonly app: Celeriac;
  #opened: Promise<Opened> | undefined;

  constructor(app: Celeriac) {
    this.app = app;
  }

  /**
   * Creates a job, sends its task, and returns its id.
   *
   * @throws InputError when the arguments do not fit a task that is registered here, ConfigError and EncodeError when it
   * cannot be sent, JobConflictError when there is a job of that id.
   */
  async createJob(taskName: string, options: CreateJobOptions = {}): Promise<string> {
    const { store, sender } = await this.#open();
    return createJob({ app: this.app, store, sender }, taskName, options);
  }

  /**
   * Sends the message of a job whose creator died before sending it, for a repeated request. Nothing happens to a job that
   * was sent, or was created a moment ago.
   * @internal
   */
  async ensureSent(id: string): Promise<void> {
    await (await this.#open()).sender.ensureSent(id);
  }

  /** The job with this id. @throws JobNotFoundError if there is none. */
  async getJob(id: string): Promise<Job> {
    const job = await this.findJob(id);
    if (job === null) throw new JobNotFoundError(id);
    return job;
  }

  /** @deprecated It returns the whole job: use {@link getJob}. */
  getJobStatus(id: string): Promise<Job> {
    return this.getJob(id);
  }

  /** The job with this id, or null. */
  async findJob(id: string): Promise<Job | null> {
    return isJobId(id) ? (await this.#open()).reader.one(id) : null;
  }

  /**
   * Pauses a job. If it runs, it stops at its next pause point. If it waits, it does not start. It stays paused until it is
   * resumed, restarted or cancelled.
   *
   * @throws JobNotFoundError; JobConflictError when it has ended, or goes on under another id.
   */
  async pauseJob(id: string): Promise<Job> {
    const { store } = await this.#open();
    const job = await this.getJob(id);
    if (isOver(job)) throw conflict(job, 'paused');
    await store.setPause(id, job.taskName ?? '');
    // It may have ended, or gone on, since the look.
    const after = await this.#noted(id);
    if (!isOver(after)) return after;
    await store.delete(store.keys.pause(id));
    throw conflict(after, 'paused');
  }

  /**
   * Continues a paused job, or one that failed and left a checkpoint, from that checkpoint, as a new job; its id. What
   * was to follow a paused job (callbacks, the rest of its chain, its chord) follows the new one, and whoever waits for
   * the old id gets the new one's outcome.
   *
   * @throws JobNotFoundError; JobConflictError when there is nothing to continue.
   */
  async resumeJob(id: string): Promise<string> {
    return (await this.#open()).resumption.resume(id);
  }

  /**
   * Runs a job again from the start, and returns the id of the new job. A paused job ends with this. Until that new job has
   * ended, and for 10 seconds at least, another restart of the old one returns it again.
   *
   * @throws JobNotFoundError; JobConflictError while it waits or runs, or when its arguments are not known any more.
   */
  async restartJob(id: string): Promise<string> {
    return (await this.#open()).resumption.restart(id);
  }

  /**
   * Cancels a job and deletes its checkpoint. A job that has ended does not change.
   *
   * @throws JobNotFoundError
   */
  async cancelJob(id: string): Promise<Job> {
    const { store, backend, endings } = await this.#open();
    const job = await this.getJob(id);
    if (FINAL_STATUSES.has(job.status) && !isCancelledInPart(job, await store.readOne(id))) {
      if (job.status === 'failed') await store.forgetProgress(id);
      return job;
    }
    await store.cancel(id);
    // Read afterwards: from now on the job cannot be shelved or get a successor.
    const { record } = await store.readOne(id);
    const now = await this.getJob(id);
    if (now.status === 'completed' || now.status === 'failed') {
      // It has ended since the look, and its worker may have noted that before it was cancelled.
      const { status, startedAt, completedAt } = now;
      await closeJob(store, id, { status, startedAt, completedAt: completedAt ?? nowText() });
      return this.cancelJob(id);
    }
    const next = record?.resumedAs ?? null;
    if (next !== null && (await this.findJob(next)) !== null) {
      await this.cancelJob(next);
      return this.getJob(id);
    }
    // The successor is named but not created yet. Now it never will be.
    if (next !== null) await store.cancel(next);
    const isStanding = record?.shelvedAt != null || job.state === PAUSED || job.isLostStopping;
    if (next !== null || isStanding) await endings.cancelStanding(id);
    else {
      // It ends where its message is: with a worker, or with the one that takes it from its queue.
      await backend.store({ taskId: id, state: REVOKED, result: CANCELLED.exception, traceback: null, children: null });
      await this.app.control.revoke(id, { terminate: true });
    }
    return this.#noted(id);
  }

  /**
   * Deletes everything that is stored about an ended job.
   *
   * @throws JobNotFoundError; JobConflictError while it has not ended.
   */
  async forgetJob(id: string): Promise<void> {
    const { store, backend } = await this.#open();
    const job = await this.getJob(id);
    if (!FINAL_STATUSES.has(job.status)) throw conflict(job, 'forgotten: cancel it first');
    let stored = await store.readOne(id);
    // Its result is there before its worker has noted the end, and that note would bring back a part of the job.
    for (const askedAt = performance.now(); isClosing(stored) && performance.now() - askedAt < CLOSING_MS;) {
      await sleep(LOOK_MS);
      stored = await store.readOne(id);
    }
    await forgetJob(store, backend, stored);
  }

  /** One page of jobs, the latest first. @throws InputError for a cursor that is none. */
  async listJobs(query: JobQuery = {}): Promise<JobPage> {
    const { list } = await this.#open();
    return list.page(query);
  }

  /** The last lines that the task has logged with `task.log`, oldest first. @throws JobNotFoundError */
  async getJobLogs(id: string, { tail = 100 }: JobLogOptions = {}): Promise<JobLogLine[]> {
    const { store } = await this.#open();
    await this.getJob(id);
    const lines = (await store.redis.command('LRANGE', store.keys.log(id), -Math.max(1, tail), -1)) as string[];
    return lines.map(readLine);
  }

  /**
   * What a resume goes on from; its data is null for a job that has saved nothing, or needs it no more.
   *
   * @throws JobNotFoundError; JobConflictError when it cannot be read.
   */
  async getJobCheckpoint(id: string): Promise<JobCheckpoint> {
    const { store } = await this.#open();
    const { status } = await this.getJob(id);
    const key = store.keys.checkpoint(id);
    const text = (await store.redis.command('GET', key)) as string | null;
    if (text === null) return { savedAt: null, data: null };
    try {
      return { savedAt: savedAtOf(key, text), data: readCheckpoint(key, text) };
    } catch (error) {
      throw new JobConflictError(error instanceof Error ? error.message : String(error), status);
    }
  }

  /** The job now and after each change, until it has ended. @throws JobNotFoundError */
  async *events(id: string, options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<Job, void, undefined> {
    const { backend } = await this.#open();
    yield* jobEvents({ backend, read: () => this.getJob(id) }, id, options.signal);
  }

  /** How many jobs the index has by status. */
  async countJobs(): Promise<Readonly<Record<string, number>>> {
    return (await this.#open()).list.counts();
  }

  /** Keeps the index true and ends jobs that died with their worker, until `close`. A server calls it; a script need not. */
  async start(): Promise<void> {
    (await this.#open()).repair.start();
  }

  /** Takes jobs out, and in again: for `celeriac jobs export` and `import`. @internal */
  async archive(): Promise<JobArchive> {
    return (await this.#open()).archive;
  }

  /** What stands under the manager, for its HTTP side. @internal */
  async parts(): Promise<{ readonly store: JobStore; readonly broker: RedisPort; readonly backend: Backend }> {
    const { store, backend } = await this.#open();
    return { store, backend, broker: this.app.broker };
  }

  /** Ends what `start` began; the connections are the app's. Idempotent. */
  async close(): Promise<void> {
    const opened = this.#opened;
    this.#opened = undefined;
    if (opened !== undefined) await (await opened).repair.stop();
  }

  #open(): Promise<Opened> {
    this.#opened ??= this.#openNow().catch((error: unknown) => {
      this.#opened = undefined;
      throw error;
    });
    return this.#opened;
  }

  async #openNow(): Promise<Opened> {
    const { app } = this;
    const backend = await app.backend();
    if (backend.redis === null)
      throw new BackendError('jobs are kept in the result backend, and none is configured: set result_backend');
    const { keys } = brokerSettings(app.config, 'write');
    const store = new JobStore(backend.redis, await jobKeysAt(backend.redis, app.config));
    const reader = new JobReader({
      store,
      backend,
      members: new Members(app.broker, keys, app.config.celeriacLeaseSeconds),
    });
    const endings = new JobEndings({ app, store, backend });
    const sender = new JobSender(app, store);
    const repair = new Repair({
      store,
      reader,
      endings,
      backend,
      logger: app.logger,
      ensureSent: (id) => sender.ensureSent(id),
      goOn: (id) => resumption.finish(id),
    });
    const list = new JobList({ store, reader, repair });
    const resumption = new Resumption({
      app,
      store,
      backend,
      sender,
      statusOf: (id) => this.getJob(id),
      find: (id) => this.findJob(id),
      noted: (id) => this.#noted(id),
    });
    const archive = new JobArchive({ store, backend, reader, repair });
    return { backend, store, reader, list, repair, endings, sender, resumption, archive };
  }

  /** The job as it is now, which the index is told. */
  async #noted(id: string): Promise<Job> {
    const { store } = await this.#open();
    const job = await this.getJob(id);
    await store.index.put([indexEntryOf(job)]);
    return job;
  }
}

function isClosing({ record }: StoredJob): boolean {
  return record !== null && record.instance !== null && !record.hasEnded;
}

/** The job is cancelled, but its end is not noted: the manager may have died before it told the worker. */
function isCancelledInPart(job: Job, stored: StoredJob): boolean {
  const { status, completed_at: endedAt } = stored.meta ?? {};
  const isTold = readStatus(status) !== 'cancelled' || endedAt != null;
  return job.status === 'cancelled' && (isHalfCancelled(job, stored) || !isTold);
}

/** The job has ended, or has a successor. */
function isOver({ status }: Job): boolean {
  return FINAL_STATUSES.has(status) || status === 'resumed';
}

function readLine(text: string): JobLogLine {
  try {
    const value = loads(text);
    if (isObjectNotArray(value)) return { timestamp: null, level: null, message: '', ...value };
  } catch {
    // Another program wrote plain text.
  }
  return { timestamp: null, level: null, message: text };
}
