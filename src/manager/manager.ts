/**
 * Creates, watches, pauses, resumes, restarts, cancels and lists jobs, which are built on top of tasks. Celery has no
 * jobs, but Python applications often build their own job managers on it. This class uses the same Redis keys as those
 * (src/features/jobs/store/format/keys.ts), so both can manage the same jobs at the same time.
 *
 * Each operation is decided by one write to Redis, and its messages are sent afterwards. If the process dies in between,
 * a running manager sends them (unfinished.ts).
 */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import { randomUUID } from 'node:crypto';
import { checkNames, checkOptions } from '../canvas/call-checks.ts';
import type { Celeriac } from '../app/app.ts';
import type { ApplyOptions, Task } from '../client/task.ts';
import type { AnyKwargs } from '../tasks/options/typing.ts';
import { InputError, JobConflictError, JobNotFoundError } from '../errors.ts';
import { readCheckpoint, savedAtOf } from '../features/jobs/store/format/checkpoint-format.ts';
import { jobsRedis } from '../features/jobs/store/access/jobs-redis.ts';
import { failureEraser } from '../features/history/forget-failure.ts';
import { forgetJob } from '../features/jobs/store/lifecycle/forget.ts';
import { FINAL_STATUSES } from '../features/jobs/store/format/status.ts';
import { canvasWarnings } from '../features/jobs/store/resumes/succession.ts';
import type { StoredJob } from '../features/jobs/store/access/store.ts';
import { Reconciler } from '../features/jobs/upkeep/reconcile.ts';
import { loadsAsText } from '../protocol/serializers/json.ts';
import { JobArchive } from './archive.ts';
import { createJob, type CreateJobOptions } from './creation.ts';
import { reconcilePorts, type ManagerPorts } from './ports.ts';
import { jobEvents } from './events.ts';
import { JobSender } from './job-sender.ts';
import { isJobId, type Job } from './job.ts';
import { JobList, QUERY_FIELDS, type JobPage, type JobQuery } from './list.ts';
import { runJobLoops } from './loops.ts';
import { outlastingOutage, unlessUnreachable } from './outages.ts';
import { JobReader } from './reader.ts';
import { Repair } from './repair.ts';
import { conflict, restartJob, resumeJob, type Restarted } from './resumption.ts';
import { cancelJob, pauseJob } from './stopping.ts';
import { checkFilter } from '../util/values/filter.ts';
import { refuseUnsent } from './unsent.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { pause } from '../util/async/sleep.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { errorMessage } from '../util/values/error-message.ts';
import { sendValue, type SentValue } from '../features/jobs/store/lifecycle/job-values.ts';
import { snapshot } from '../protocol/snapshot.ts';
import { asText } from '../protocol/values/as-text.ts';
import { requireJobStore, suspendedMessagesOf } from '../features/jobs/store/access/open-store.ts';

export type { CreateJobOptions };

/** Selects how much of a job's log is returned. */
export interface JobLogOptions {
  /** Number of lines to return from the end of the log. @defaultValue 100 */
  readonly tail?: number;
}

/** Options of `resumeJob`. */
export interface ResumeJobOptions {
  /** The names of the failed steps that may run again although another step has started after their failure. */
  readonly repeat?: readonly string[] | undefined;
}

/** The data that a job saved so that it can be resumed. */
export interface JobCheckpoint {
  /** Time of the checkpoint in ISO 8601 (UTC), or null if there is no checkpoint or its time was not recorded. */
  readonly savedAt: string | null;
  /** The value that the job saved, or null if there is no checkpoint. */
  readonly data: unknown;
}

/** A log line that a job wrote with `task.log`. */
export interface JobLogLine {
  /** The time of the line in ISO 8601, or null if it was not recorded. */
  readonly timestamp: string | null;
  /** The log level, or null if it was not recorded. */
  readonly level: string | null;
  /** The text of the line. Any fields that were logged with it are further properties. */
  readonly message: string;
  readonly [field: string]: unknown;
}

/**
 * A worker stores a job's result first and marks the job as finished afterwards. This is the maximum time that
 * `forgetJob` waits for that second step. After that, the worker is assumed dead.
 */
const CLOSING_MS = 2000;
const POLL_INTERVAL_MS = 10;

interface Components extends ManagerPorts {
  readonly list: JobList;
  readonly repair: Repair;
}

/**
 * Creates, lists, pauses, resumes and cancels jobs. It needs a result backend in Redis. While that is unreachable, a call
 * gives up with BackendError like `result.state()`, and says whether its change may have been made. `events`, and calls
 * inside a task, wait instead.
 * @example
 * ```ts
 * import { JobManager } from 'celeriac';
 * import { app } from './tasks.ts';
 *
 * const manager = new JobManager(app);
 * const id = await manager.createJob('tasks.add', { args: [2, 2] });
 * await app.asyncResult(id).get({ timeout: 10 });
 * console.log((await manager.getJob(id)).status); // completed
 * await manager.close();
 * ```
 */
export class JobManager {
  /** The app whose broker and result backend the manager uses. */
  readonly app: Celeriac;
  #components: Promise<Components> | undefined;

  constructor(app: Celeriac) {
    this.app = app;
  }

  /**
   * Creates a job, sends its task, and returns the job id.
   *
   * @throws InputError if the task is registered in this app and the arguments do not match its parameters.
   * @throws ConfigError or EncodeError if the task cannot be sent.
   * @throws JobConflictError if a job with this id already exists.
   */
  createJob(taskName: string, options?: CreateJobOptions): Promise<string>;
  /** Takes the task itself, so that the arguments are typed: `manager.createJob(add, { args: [2, 2] })`. */
  createJob<Args extends readonly unknown[], Kwargs extends AnyKwargs>(
    task: Task<Args, unknown, Kwargs> | string,
    options?: Omit<CreateJobOptions, 'args' | 'kwargs'> &
      Pick<ApplyOptions<NoInfer<Args>, NoInfer<Kwargs>>, 'args' | 'kwargs'>,
  ): Promise<string>;
  createJob(task: Task | string, options: CreateJobOptions = {}): Promise<string> {
    return this.app.pendingSends.track('a new job', () => {
      checkOptions(arguments, 1);
      // The caller needs the id to find out whether a call that gave up has created the job.
      const { jobId = randomUUID(), ...taken } = snapshot(options);
      return this.#change(`create job ${jobId}`, (ports) => createJob(ports, task, { ...taken, jobId }));
    });
  }

  /** Returns the job with this id. @throws JobNotFoundError if it does not exist. */
  async getJob(id: string): Promise<Job> {
    const job = await this.findJob(id);
    if (job === null) throw new JobNotFoundError(id);
    return job;
  }

  /** Returns the job with this id, or null if it does not exist. */
  async findJob(id: string): Promise<Job | null> {
    return isJobId(id) ? this.#read(`job ${id}`, ({ reader }) => reader.one(id)) : null;
  }

  /**
   * Pauses a job. A running job stops at its next pause point, and a waiting job does not start. The job stays paused
   * until it is resumed, restarted or canceled. If the job was resumed, this pauses and returns the job that continues it.
   *
   * @throws JobNotFoundError if the job does not exist.
   * @throws JobConflictError if the job has finished.
   */
  async pauseJob(id: string): Promise<Job> {
    return this.#act('pause', id, (ports) => pauseJob(ports, id));
  }

  /**
   * Resumes a paused or failed job, and returns the id of the new job that continues from its steps or checkpoint, or
   * else from the top. The callbacks, the remaining chain and a chord that is still open move to the new job. Callers
   * that wait for a paused job's id receive the new job's outcome, while a failed job keeps its failure. If the job has
   * not stopped yet and its pause can be withdrawn, it carries on, and its own id is returned.
   *
   * @throws JobNotFoundError if the job does not exist.
   * @throws JobConflictError if the job cannot be resumed, or if `repeat` lacks one of the error's `handledSteps`.
   */
  async resumeJob(id: string, options?: ResumeJobOptions): Promise<string> {
    checkNames('resumeJob', arguments, ['repeat'], 1);
    const repeat: unknown = options?.repeat ?? [];
    if (!Array.isArray(repeat) || !repeat.every((name) => typeof name === 'string'))
      throw new InputError('repeat must be a list of the names of steps');
    return this.#act('resume', id, async (ports) => {
      const newId = await resumeJob(ports, id, repeat);
      await warnOfCanvas(ports, id, newId);
      return newId;
    });
  }

  /**
   * Runs a job again from the beginning, including its finished steps, and returns the id of the new job.
   * A paused job is replaced by the new job.
   * Repeated calls return the same new job until it has finished, and for at least 10 seconds unless it is cancelled.
   * If that job has been resumed or restarted in turn, the latest one counts.
   * The chain and callbacks of a finished job do not go on after the new job, and a warning in the log says so.
   *
   * @throws JobNotFoundError if the job does not exist.
   * @throws JobConflictError if the job is waiting, running or resumed under another id, or if its arguments are no
   * longer known.
   */
  async restartJob(id: string): Promise<string> {
    return (await this.restartAndReport(id)).id;
  }

  /** Like `restartJob`, for a caller that says whether a job was started. @internal */
  restartAndReport(id: string): Promise<Restarted> {
    return this.#act('restart', id, async (ports) => {
      const restarted = await restartJob(ports, id);
      await warnOfCanvas(ports, id, restarted.id);
      return restarted;
    });
  }

  /**
   * Cancels a job and the calls for which its steps wait, and deletes its checkpoint. If a failed job was resumed, this
   * cancels and returns the job that continues it. A cancel that comes too late changes nothing, and returns the job with
   * the status `completed` or `failed`, or as `running` if its worker stores no outcome within 5 seconds of the call.
   *
   * @throws JobNotFoundError if the job does not exist.
   */
  async cancelJob(id: string): Promise<Job> {
    return this.#act('cancel', id, (ports) => cancelJob(ports, id));
  }

  /**
   * Sends a value to a job, for its step `task.waitFor(name)`. The value may come before that step starts. It follows the
   * job through resumes. The first value for each name wins, and sending the same one again changes nothing.
   *
   * @param value - JSON of at most 64 KiB. A job can receive 1,000 values.
   * @throws JobNotFoundError if the job does not exist.
   * @throws JobConflictError if the job has finished, has another value with this name, or has too many.
   * @throws InputError if the name or the value cannot be stored.
   */
  async sendToJob(id: string, name: string, value?: unknown): Promise<SentValue> {
    if (!isJobId(id)) throw new JobNotFoundError(id);
    return this.#change(`send a value to job ${id}`, ({ store, backend }) =>
      sendValue({ store, backend, messages: suspendedMessagesOf(this.app) }, id, name, value),
    ).catch((error: unknown) => refuseUnsent(this, id, 'send', error));
  }

  /**
   * Deletes a finished job and its kept failure. Its children and recorded events stay until they expire.
   *
   * @throws JobNotFoundError if the job does not exist.
   * @throws JobConflictError if the job has not finished.
   */
  async forgetJob(id: string): Promise<void> {
    return this.#change(`forget job ${id}`, (ports) => this.#forget(ports, id));
  }

  async #forget({ store, backend, getJob }: ManagerPorts, id: string): Promise<void> {
    const job = await getJob(id);
    if (!FINAL_STATUSES.has(job.status)) throw conflict(job, 'forgotten: cancel it first');
    let stored = await store.readOne(id);
    // The worker stores the task's result first and then marks the job as finished in the job's own keys. Wait for that
    // second write, because it would recreate some of the keys that are deleted below.
    for (const startMs = performance.now(); isClosing(stored) && performance.now() - startMs < CLOSING_MS;) {
      await pause(POLL_INTERVAL_MS);
      stored = await store.readOne(id);
    }
    // The history is erased first. If this call fails in between, the job still exists, so the call can be repeated.
    await failureEraser(this.app)(id);
    await forgetJob(store, backend, stored);
  }

  /** Returns one page of jobs, newest first. @throws InputError if a filter is empty or invalid, or the cursor is. */
  async listJobs(query: JobQuery = {}): Promise<JobPage> {
    checkFilter('listJobs', query, QUERY_FIELDS);
    return this.#read('the list of jobs', ({ list }) => list.page(query));
  }

  /**
   * Returns the last `tail` lines (100 by default) that the task wrote with `task.log`, oldest first. Redis keeps only
   * the last `celeriac_job_log_max_lines`. The log of a resumed job continues under the id in its `resumedAs`.
   * @throws JobNotFoundError if the job does not exist.
   */
  async getJobLogs(id: string, { tail = 100 }: JobLogOptions = {}): Promise<JobLogLine[]> {
    await this.getJob(id);
    const lines = await this.#read(`the log of job ${id}`, ({ store }) =>
      store.redis.command('LRANGE', store.keys.log(id), -Math.max(1, tail), -1),
    );
    return (lines as string[]).map(readLine);
  }

  /**
   * Returns the job's checkpoint, without its steps or the lists inside them. `data` is null if the job has saved no
   * checkpoint or no longer needs it.
   *
   * @throws JobNotFoundError if the job does not exist.
   * @throws JobConflictError if the checkpoint cannot be parsed.
   */
  async getJobCheckpoint(id: string): Promise<JobCheckpoint> {
    const { status } = await this.getJob(id);
    const { store } = await this.parts();
    const key = store.keys.checkpoint(id);
    const text = (await this.#read(key, () => store.redis.command('GET', key))) as string | null;
    if (text === null) return { savedAt: null, data: null };
    try {
      return { savedAt: savedAtOf(key, text), data: asText(readCheckpoint(key, text)) };
    } catch (error) {
      throw new JobConflictError(errorMessage(error), status);
    }
  }

  /**
   * Yields the job immediately and again after each change, until it has finished, and so has any job that continues it.
   * After a resume, the job keeps its id and is `resumed` or `failed`, and its `latest` shows the new job.
   * Quick changes are merged, and a job with 1,000 steps is yielded about once a second. Its end is yielded at once.
   * @throws JobNotFoundError if the job does not exist.
   */
  async *events(id: string, options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<Job, void, undefined> {
    yield* jobEvents(await this.parts(), id, options.signal);
  }

  /** Returns the number of jobs per status, according to the job index. */
  async countJobs(): Promise<Readonly<Record<string, number>>> {
    return this.#read('the counts of jobs', ({ list }) => list.counts());
  }

  /** Unlike a list, this starts no scan for unlisted jobs, so the console's overview can poll it. @internal */
  async countAwaitingValue(): Promise<number> {
    return this.#read('the counts of jobs', ({ list }) => list.countAwaitingValue());
  }

  /**
   * Starts background maintenance, which keeps the job index up to date and fails jobs whose worker died. It runs until
   * `close` is called. Long-running servers should call this, but short scripts do not need to.
   */
  async start(): Promise<void> {
    // Only the names of the keys may need a connection. The maintenance itself outlasts outages.
    if (jobsRedis(await this.app.backend()).clusterPrefix === null) await this.#read('the jobs', async () => undefined);
    const { app, store, backend, repair } = await this.parts();
    repair.start((signal) => runJobLoops(reconcilePorts(app, store, backend), repair, signal));
  }

  /** Returns the exporter and importer used by `celeriac jobs export` and `celeriac jobs import`. @internal */
  async archive(): Promise<JobArchive> {
    return new JobArchive(await this.parts());
  }

  /** Opens the job store and what depends on it, once. The HTTP API and the commands use them too. @internal */
  parts(): Promise<Components> {
    this.#components ??= this.#open().catch((error: unknown) => {
      this.#components = undefined;
      throw error;
    });
    return this.#components;
  }

  /** Calls `close()` at the end of an `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Stops the background maintenance. The Redis connections belong to the app and stay open. Idempotent. */
  async close(): Promise<void> {
    const stopping = this.#components?.then(({ repair }) => repair.stop());
    this.#components = undefined;
    // With a hash tag in the key prefix, opening waits for Redis.
    if (stopping !== undefined) await withTimeout(CLOSING_MS, stopping);
  }

  #read<Result>(what: string, read: (components: Components) => Promise<Result>): Promise<Result> {
    return unlessUnreachable(this, 'read', `cannot read ${what}`, () => this.parts().then(read));
  }

  #change<Result>(what: string, change: (ports: ManagerPorts) => Promise<Result>): Promise<Result> {
    return unlessUnreachable(this, 'change', `cannot ${what}`, () => this.parts().then(change));
  }

  #act<Result>(verb: string, id: string, change: (ports: ManagerPorts) => Promise<Result>): Promise<Result> {
    return this.#change(`${verb} job ${id}`, change).catch((error: unknown) => refuseUnsent(this, id, verb, error));
  }

  async #open(): Promise<Components> {
    const { app } = this;
    const backend = await app.backend();
    const store = await requireJobStore(app);
    const reconciler = new Reconciler(reconcilePorts(app, store, backend));
    const reader = new JobReader({ store, backend, members: reconciler.members });
    const findJob = (id: string): Promise<Job | null> => outlastingOutage(() => this.findJob(id));
    const getJob = (id: string): Promise<Job> => outlastingOutage(() => this.getJob(id));
    const ports = { app, store, backend, reader, sender: new JobSender(app, store), reconciler, findJob, getJob };
    const repair = new Repair(ports);
    return { ...ports, repair, list: new JobList(ports, repair) };
  }
}

async function warnOfCanvas({ app, store }: ManagerPorts, id: string, newId: string): Promise<void> {
  // The new job is sent, so a failure to read the warnings must not fail the call.
  for (const warning of await canvasWarnings(store, id, newId).catch(() => [])) app.logger.warn(warning);
}

function isClosing({ record }: StoredJob): boolean {
  return record !== null && record.instance !== null && !record.hasEnded;
}

function readLine(text: string): JobLogLine {
  try {
    const value = loadsAsText(text);
    if (isObjectNotArray(value)) return { timestamp: null, level: null, message: '', ...value };
  } catch {
    // The line is not JSON. Another program wrote plain text, which is returned as the message below.
  }
  return { timestamp: null, level: null, message: text };
}
