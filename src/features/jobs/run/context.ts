/**
 * Adds steps, checkpoints, pausing and the job log to a task's context. `JobContext` implements them. They are declared on
 * `TaskContext` itself, because the core's types of handlers, hooks, middleware and signals name that class.
 */
import { isJobMessage } from '../../../protocol/job-message.ts';
import { TaskContext, type TaskIdentity, type TaskLogger, type TaskRuntime } from '../../../tasks/context/context.ts';
import type { TaskRequest } from '../../../tasks/outcome/request.ts';
import { STANDARD_KEYS, type JobKeys } from '../store/keys.ts';
import type { Checkpoint } from './checkpoint.ts';
import { JobRun } from './job-run.ts';
import {
  processItems,
  type CollectedResult,
  type CollectingOptions,
  type Each,
  type ProcessOptions,
  type ProcessResult,
  type StatefulEach,
  type StatefulOptions,
  type StatefulResult,
} from './process-items.ts';
import type { RunHooks } from '../../../tasks/trace.ts';
import type { LoopPlace, LoopPorts } from './item-loop.ts';
import { processCursor, type CursorOptions, type CursorResult, type CursorSource } from './process-cursor.ts';
import { ResumableRun } from './resumable-run.ts';

declare module '../../../tasks/context/context.ts' {
  interface TaskRuntime {
    /**
     * The Redis key names and TTLs for job data, such as checkpoints and pause flags. @defaultValue the same as in the
     * Python job managers
     */
    readonly jobKeys?: JobKeys;
  }

  interface TaskContext {
    /** Data that the task saves for its next run, or for the job that resumes it. */
    get checkpoint(): Checkpoint;

    /** This run's access to pausing, progress checkpoints and the job log. Created on first access. @internal */
    get job(): JobRun;

    /** Like {@link job}, but returns undefined instead of creating it, if the run has used no job feature. @internal */
    get jobRun(): JobRun | undefined;

    /**
     * The job's log, available at `GET /jobs/{id}/logs`. Its lines also go to the worker's log. In tasks that are not
     * jobs, use `logger`.
     */
    get log(): TaskLogger;

    /**
     * Stops the run and frees its worker slot if a pause was requested for the job, and returns normally otherwise. A
     * resumed job continues from its checkpoint.
     *
     * @param data - saved as the checkpoint before the run stops. If omitted, the last saved checkpoint is kept.
     * @throws Pause, which you must not catch, or `signal.reason` if the run was aborted.
     */
    pausePoint(data?: unknown): Promise<void>;

    /**
     * Runs `work` and stores its result. After a retry, pause or crash, a finished step returns that result without
     * running, and an unfinished one runs again. A job can pause at the start of a step.
     *
     * @param name - identifies the step in later runs. A run can use each name once.
     * @returns the result as it is read back from JSON, in the first run too.
     * @throws EncodeError if the result cannot be serialized or exceeds 8 MiB, IllegalStateError if the name is used twice.
     */
    step<Result>(name: string, work: () => Result | PromiseLike<Result>): Promise<Result>;

    /**
     * Calls `each` for every item of a source that need not fit into memory, and saves the cursor up to which all items
     * are finished. A later run reads on from there. The run can be paused or aborted between items.
     */
    processWithCursor<Item, Cursor, State = undefined>(
      source: CursorSource<Item, Cursor>,
      each: StatefulEach<Item, unknown, State>,
      options?: CursorOptions<Item, State>,
    ): Promise<CursorResult<State>>;

    /**
     * Calls `each` for every item and saves checkpoints, skipping the items that an earlier run finished. The run can be
     * paused or aborted between items. After a crash, only the items since the last checkpoint are repeated.
     */
    processWithCheckpoints<Item>(
      items: Iterable<Item>,
      each: Each<Item>,
      options?: ProcessOptions<Item>,
    ): Promise<ProcessResult>;
    /** With the option `collect`, also returns the results of all items. */
    processWithCheckpoints<Item, Result, State = unknown>(
      items: Iterable<Item>,
      each: StatefulEach<Item, Result, State>,
      options: CollectingOptions<Item, State>,
    ): Promise<CollectedResult<Result, State>>;
    /** With the option `state`, also passes a value from item to item that survives pauses and retries. */
    processWithCheckpoints<Item, State>(
      items: Iterable<Item>,
      each: StatefulEach<Item, unknown, State>,
      options: StatefulOptions<Item, State>,
    ): Promise<StatefulResult<State>>;
  }
}

/** The context of every run, because any task may use checkpoints. Its members are created on first use. */
export class JobContext<App = unknown> extends TaskContext<App> implements RunHooks {
  beforeOutcome: RunHooks['beforeOutcome'];
  readonly #options: TaskIdentity['options'];
  readonly #keys: JobKeys;
  #resumableRun: ResumableRun | undefined;
  #jobRun: JobRun | undefined;

  constructor(task: TaskIdentity, request: TaskRequest, runtime: TaskRuntime<App>, controller?: AbortController) {
    super(task, request, runtime, controller);
    this.#options = task.options;
    this.#keys = runtime.jobKeys ?? STANDARD_KEYS;
  }

  get #resumable(): ResumableRun {
    if (this.#resumableRun !== undefined) return this.#resumableRun;
    const run = (this.#resumableRun = new ResumableRun(this, this.#keys));
    // The job's log must be written before the outcome is reported. A success can make the checkpoint obsolete.
    this.beforeOutcome = async () => {
      await this.#jobRun?.logWritten;
      return run.clearsOnSuccess ? { clearsCheckpoint: true } : {};
    };
    return run;
  }

  afterThrow(thrown: unknown): Promise<void> | undefined {
    return this.#resumableRun?.steps.drain(thrown);
  }

  override get checkpoint(): Checkpoint {
    return this.#resumable.checkpoint;
  }

  override get job(): JobRun {
    this.#jobRun ??= new JobRun({
      request: this.request,
      keys: this.#keys,
      values: () => this.values(),
      checkpoint: this.checkpoint,
      logger: this.logger,
      isJobTask: this.#options.job === true,
      throwIfAborted: () => this.throwIfAborted(),
      saveProgress: (data) => this.#resumable.saveProgress(data),
    });
    return this.#jobRun;
  }

  override get jobRun(): JobRun | undefined {
    return this.#jobRun;
  }

  override get log(): TaskLogger {
    return this.job.log;
  }

  override pausePoint(data?: unknown): Promise<void> {
    return this.job.pausePoint(data);
  }

  override processWithCheckpoints<Item, Result, State>(
    items: Iterable<Item>,
    each: StatefulEach<Item, Result, State>,
    options?: StatefulOptions<Item, State>,
  ): Promise<CollectedResult<Result, State>> {
    const done = this.#resumable.steps.loop('list', (place) =>
      processItems(this.#portsAt(place), items, each, options),
    );
    // The overloads above say which options produce which fields of the result.
    return done as Promise<CollectedResult<Result, State>>;
  }

  override processWithCursor<Item, Cursor, State = undefined>(
    source: CursorSource<Item, Cursor>,
    each: StatefulEach<Item, unknown, State>,
    options?: CursorOptions<Item, State>,
  ): Promise<CursorResult<State>> {
    return this.#resumable.steps.loop('cursor', (place) => processCursor(this.#portsAt(place), source, each, options));
  }

  #portsAt(place: LoopPlace): LoopPorts {
    const { job, signal } = this;
    return { ...place, signal, progress: super.progress.bind(this), isPauseAsked: () => job.isPauseAsked() };
  }

  override step<Result>(name: string, work: () => Result | PromiseLike<Result>): Promise<Result> {
    return this.#resumable.steps.step(name, work);
  }

  override replace(signature: object): Promise<never> {
    return this.#resumable.replace(() => super.replace(signature));
  }

  override async progress(
    current: number,
    total: number,
    message = '',
    extra: Readonly<Record<string, unknown>> = {},
  ): Promise<void> {
    await super.progress(current, total, message, extra);
    const { headers, kwargs } = this.request;
    // Avoids `this.job`, which would allocate a JobRun for ordinary tasks too.
    if (!(this.#jobRun?.isJob ?? (this.#options.job === true || isJobMessage(headers, kwargs)))) return;
    if (this.#options.pauseOnProgress === true) await this.job.pauseAtProgress(current, total, extra);
    await this.job.keepProgress(current, total, extra);
  }
}
