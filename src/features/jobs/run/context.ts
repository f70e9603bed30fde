/**
 * Adds steps, checkpoints, pausing and the job log to a task's context. They go onto `TaskContext` itself and not
 * into a subclass, because programs and the core's types of handlers, hooks, middleware and signals name that class.
 */
import type { AnySignature, Signature } from '../../../canvas/signature.ts';
import { isJobMessage } from '../../../protocol/job-message.ts';
import { partsOf, TaskContext, type TaskLogger } from '../../../tasks/context/context.ts';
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
import { isRetry, type Retry } from '../../../tasks/outcome/predicates.ts';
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
     * @param name - identifies the step in later runs. A run can use each name once, but may start a step again that threw.
     * @returns the result as it is read back from JSON, in the first run too.
     * @throws EncodeError if the result cannot be serialized or exceeds 8 MiB, IllegalStateError if the name is used twice.
     */
    step<Result>(name: string, work: () => Result | PromiseLike<Result>): Promise<Result>;
    /**
     * Runs one task on any worker, Python's included, and returns its result. The call is sent once, also across retries,
     * pauses and crashes. If it takes over a second, the run is snoozed until it has finished.
     *
     * @throws the task's error, TimeoutError if it has no outcome within `result_expires`, or TypeError for a canvas.
     */
    // oxlint-disable-next-line typescript/unified-signatures -- each form has its own description
    step<Result>(name: string, signature: Signature<never, Result>): Promise<Result>;
    /** For a task without types, such as Python's, you can name the type of its result: `task.step<Order>(...)`. */
    // oxlint-disable-next-line typescript/unified-signatures -- a union would keep the result from being inferred
    step<Result>(name: string, signature: AnySignature): Promise<Result>;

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

type JobMembers = Pick<
  TaskContext,
  | 'checkpoint'
  | 'job'
  | 'jobRun'
  | 'log'
  | 'pausePoint'
  | 'processWithCheckpoints'
  | 'processWithCursor'
  | 'step'
  | 'replace'
  | 'retry'
  | 'snooze'
  | 'progress'
>;

// oxlint-disable-next-line typescript/unbound-method -- the members that extend these call them with their context
const { progress: storeProgress, replace: sendReplacement, retry, snooze } = TaskContext.prototype;

/** Any task may use checkpoints, but only the runs that do get an entry here. */
const resumableRuns = new WeakMap<TaskContext, ResumableRun>();
const jobRuns = new WeakMap<TaskContext, JobRun>();

/** src/app/context.ts installs these members. */
export const JOB_MEMBERS: JobMembers & ThisType<TaskContext> = {
  get checkpoint() {
    return resumableOf(this).checkpoint;
  },

  get job() {
    return jobRuns.get(this) ?? createJobRun(this);
  },

  get jobRun() {
    return jobRuns.get(this);
  },

  get log() {
    return this.job.log;
  },

  pausePoint(data) {
    return this.job.pausePoint(data);
  },

  processWithCheckpoints<Item, Result, State>(
    items: Iterable<Item>,
    each: StatefulEach<Item, Result, State>,
    options?: StatefulOptions<Item, State>,
  ) {
    const done = resumableOf(this).steps.loop('list', (place) =>
      processItems(loopPorts(this, place), items, each, options),
    );
    // The overloads above say which options produce which fields of the result.
    return done as Promise<CollectedResult<Result, State>>;
  },

  processWithCursor(source, each, options) {
    return resumableOf(this).steps.loop('cursor', (place) =>
      processCursor(loopPorts(this, place), source, each, options),
    );
  },

  step<Result>(name: string, work: (() => unknown) | AnySignature) {
    return resumableOf(this).steps.step<Result>(name, work);
  },

  replace(signature) {
    return resumableOf(this).replace(() => sendReplacement.call(this, signature));
  },

  retry(...given) {
    return recordingRetry(this, () => retry.apply(this, given));
  },

  snooze(...given) {
    return recordingRetry(this, () => snooze.apply(this, given));
  },

  async progress(current, total, message = '', extra = {}) {
    await storeProgress.call(this, current, total, message, extra);
    const { headers, kwargs } = this.request;
    const { options } = partsOf(this).task;
    // Avoids `this.job`, which would allocate a JobRun for ordinary tasks too.
    if (!(this.jobRun?.isJob ?? (options.job === true || isJobMessage(headers, kwargs)))) return;
    if (options.pauseOnProgress === true) await this.job.pauseAtProgress(current, total, extra);
    await this.job.keepProgress(current, total, extra);
  },
};

/** Records the Retry that `request` throws, in case the handler catches it. */
function recordingRetry(context: TaskContext, request: () => Retry): Retry {
  try {
    return request();
  } catch (thrown) {
    if (isRetry(thrown)) resumableOf(context).steps.interrupt(thrown);
    throw thrown;
  }
}

function resumableOf(context: TaskContext): ResumableRun {
  const existing = resumableRuns.get(context);
  if (existing !== undefined) return existing;
  const run = new ResumableRun(context, keysOf(context));
  resumableRuns.set(context, run);
  Object.assign(context, {
    afterReturn: () => run.steps.afterReturn(),
    afterThrow: (thrown) => run.steps.afterThrow(thrown),
    // The job's log must be written before the outcome is reported.
    beforeOutcome: async (isSuccess) => {
      await context.jobRun?.logWritten;
      return run.outcomeFields(isSuccess);
    },
  } satisfies RunHooks);
  return run;
}

function createJobRun(context: TaskContext): JobRun {
  const run = new JobRun({
    request: context.request,
    keys: keysOf(context),
    values: () => context.values(),
    checkpoint: context.checkpoint,
    logger: context.logger,
    isJobTask: partsOf(context).task.options.job === true,
    throwIfAborted: () => context.throwIfAborted(),
    onPause: (pause) => resumableOf(context).steps.interrupt(pause),
    saveProgress: (data) => resumableOf(context).saveProgress(data),
  });
  jobRuns.set(context, run);
  return run;
}

function keysOf(context: TaskContext): JobKeys {
  return partsOf(context).runtime.jobKeys ?? STANDARD_KEYS;
}

function loopPorts(context: TaskContext, place: LoopPlace): LoopPorts {
  const { job, signal } = context;
  return {
    ...place,
    signal,
    task: context,
    progress: storeProgress.bind(context),
    isPauseAsked: () => job.isPauseAsked(),
  };
}
