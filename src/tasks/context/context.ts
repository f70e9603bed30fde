/**
 * What a running task sees of its run: Python's `self` in a bound task. Counterpart: celery/app/task.py, Task, with its
 * request (5.6.3). One per run, made on the hot path, so its constructor only assigns; the rest is made when asked for.
 * `currentTask()` finds it from anywhere below the handler.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { type KeyValue } from '../../backend/key-value.ts';
import { IllegalStateError } from '../../errors.ts';
import { STANDARD_KEYS, type JobKeys } from '../../jobs/keys.ts';
import { checkpointIn, isJobMessage } from '../../jobs/message.ts';
import { type ResultTuple } from '../../protocol/result-meta.ts';
import { askForRetry, type RetryOptions } from './request-retry.ts';
import { Checkpoint } from '../progress/checkpoint.ts';
import { JobRun } from '../progress/job-run.ts';
import { type Ignore, type Retry } from '../outcome/predicates.ts';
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
} from '../progress/process-items.ts';
import { type TaskRequest } from '../outcome/request.ts';
import { RunResources, type Resource } from './resources.ts';
import { revokedBy } from './abort-run.ts';
import { taskLogFields, type TaskLogger } from '../outcome/task-logger.ts';
import { takeTurn, type ThrottleOptions } from './throttle.ts';
import { oneForAllCopies } from '../../util/values/global-singleton.ts';

export type { RetryOptions, TaskLogger };

/** What the runtime gives its tasks; one object for all runs of a worker. */
export interface TaskRuntime<App = unknown> {
  readonly app: App;
  /** A logger that adds these fields to every line. */
  loggerWith(fields: Readonly<Record<string, unknown>>): TaskLogger;
  /** Stores a state for the request's result, whatever `ignoreResult` says (as in Celery: the task asked for it). */
  updateState(request: TaskRequest, taskId: string, state: string, meta: unknown): Promise<void>;
  /** Where checkpoints, and what else belongs to jobs, are kept: the result backend's texts. */
  values(): KeyValue | Promise<KeyValue>;
  /** Under which keys, and for how long. @defaultValue those of the Python job managers */
  readonly jobKeys?: JobKeys;
  /** Throws EncodeError when a value cannot be stored as the request's result. */
  assertStorable(request: TaskRequest, value: unknown): void;
  /** Sends an event; `fields` include the uuid. */
  sendEvent(type: string, fields: Readonly<Record<string, unknown>>): Promise<void>;
  /** Replaces tasks and adds to chords. Left out: neither is possible. */
  readonly canvas?: TaskCanvas;
  /** Where given, it takes what the run sends, in place of the broker: for tests. */
  captureSend?(sent: SentTask): void;
}

/** What the canvas does for a running task; it lies above the tasks, and is handed in. */
export interface TaskCanvas {
  replace(context: TaskContext, signature: unknown): Promise<Ignore>;
  addToChord(context: TaskContext, signature: unknown, lazy: boolean): Promise<unknown>;
}

/** A task that a run has sent. */
export interface SentTask {
  readonly id: string;
  readonly name: string;
  readonly args: readonly unknown[];
  readonly kwargs: Readonly<Record<string, unknown>>;
  /** What else it was sent with: queue, countdown ... */
  readonly options: Readonly<Record<string, unknown>>;
}

/** What a context knows of its task type. */
export interface TaskIdentity {
  readonly name: string;
  readonly options: {
    readonly maxRetries: number | null;
    readonly defaultRetryDelay: number;
    readonly trail?: boolean;
    readonly job?: boolean;
    readonly pauseOnProgress?: boolean | undefined;
  };
}

export class TaskContext<App = unknown> {
  readonly request: TaskRequest;
  /** The headers that name the run's own span; undefined without instruments. @internal */
  trace: Readonly<Record<string, unknown>> | undefined;
  readonly #task: TaskIdentity;
  readonly #runtime: TaskRuntime<App>;
  readonly #controller: AbortController;
  #logger: TaskLogger | undefined;
  #maxRetriesOfCall: number | null = null;
  #checkpoint: Checkpoint | undefined;
  #resources: RunResources<TaskContext<App>> | undefined;
  #local: Record<string, unknown> | undefined;
  #endedBy: Error | undefined;
  #onEnd: ((reason: Error) => void) | undefined;
  #jobRun: JobRun | undefined;
  #lastProgress: unknown = null;
  #lookAtSoftLimit: (() => void) | undefined;

  /** @param controller - the worker aborts it, with the error that says why, when the run is to end. */
  constructor(task: TaskIdentity, request: TaskRequest, runtime: TaskRuntime<App>, controller = new AbortController()) {
    this.request = request;
    this.#task = task;
    this.#runtime = runtime;
    this.#controller = controller;
  }

  /** The task's registered name. */
  get name(): string {
    return this.#task.name;
  }

  get app(): App {
    return this.#runtime.app;
  }

  /** Aborted when the run should end: at the soft time limit, when it is revoked with terminate, when the worker stops at once. `signal.reason` is the error. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  get logger(): TaskLogger {
    this.#logger ??= this.#runtime.loggerWith(taskLogFields(this.request, this.trace ?? this.request.headers));
    return this.#logger;
  }

  /** Data that the task saves for its next run, or for the job that resumes it. */
  get checkpoint(): Checkpoint {
    this.#checkpoint ??= new Checkpoint(this.request.id, this.name, () => this.#runtime.values(), {
      keys: this.#jobKeys,
      given: () => checkpointIn(this.request.kwargs),
    });
    return this.#checkpoint;
  }

  /** What the run is of a job. @internal */
  get job(): JobRun {
    this.#jobRun ??= new JobRun({
      request: this.request,
      keys: this.#jobKeys,
      values: () => this.#runtime.values(),
      checkpoint: this.checkpoint,
      logger: this.logger,
      isJobTask: this.#task.options.job === true,
      throwIfAborted: () => this.throwIfAborted(),
    });
    return this.#jobRun;
  }

  /** As {@link job}, undefined where the run has not asked for it. @internal */
  get jobRun(): JobRun | undefined {
    return this.#jobRun;
  }

  /** What {@link progress} was told last; null for nothing. @internal */
  get lastProgress(): unknown {
    return this.#lastProgress;
  }

  /** The log of the job, `GET /jobs/{id}/logs`. Its lines are in the worker's log too. For other tasks use `logger`. */
  get log(): TaskLogger {
    return this.job.log;
  }

  /**
   * If somebody has paused the job, the run ends here and its slot is free. When the job is resumed, it continues from its
   * checkpoint. Otherwise the run just continues.
   *
   * @param data - saved as the checkpoint before the run ends. @defaultValue what was saved last
   * @throws Pause, which is not to be caught; the signal's reason when the run is to end.
   */
  pausePoint(data?: unknown): Promise<void> {
    return this.job.pausePoint(data);
  }

  /**
   * Calls `each` for each item, starting with the first that no earlier run has finished, and saves checkpoints. Between two
   * items the run can pause or end. After a crash it repeats at most the items since the last checkpoint.
   */
  processWithCheckpoints<Item>(
    items: Iterable<Item>,
    each: Each<Item>,
    options?: ProcessOptions<Item>,
  ): Promise<ProcessResult>;
  processWithCheckpoints<Item, Result, State = unknown>(
    items: Iterable<Item>,
    each: StatefulEach<Item, Result, State>,
    options: CollectingOptions<Item, State>,
  ): Promise<CollectedResult<Result, State>>;
  processWithCheckpoints<Item, State>(
    items: Iterable<Item>,
    each: StatefulEach<Item, unknown, State>,
    options: StatefulOptions<Item, State>,
  ): Promise<StatefulResult<State>>;
  processWithCheckpoints<Item, State>(
    items: Iterable<Item>,
    each: StatefulEach<Item, unknown, State>,
    options?: StatefulOptions<Item, State>,
  ): Promise<StatefulResult<State>> {
    const { job, checkpoint, signal } = this;
    const progress = (current: number, total: number, message: string): Promise<void> =>
      this.#storeProgress(current, total, message, {});
    return processItems({ checkpoint, signal, progress, isPauseAsked: () => job.isPauseAsked() }, items, each, options);
  }

  /**
   * Waits until this run may continue, at a rate that all workers share for this key: `await task.throttle('openai:gpt',
   * '60/m')`.
   */
  async throttle(key: string, rate: string | number, options: ThrottleOptions = {}): Promise<void> {
    await takeTurn(await this.#runtime.values(), this.#jobKeys, key, rate, options, this.signal);
  }

  /** The result backend's texts, for what belongs to tasks. @internal */
  values(): KeyValue | Promise<KeyValue> {
    return this.#runtime.values();
  }

  get #jobKeys(): JobKeys {
    return this.#runtime.jobKeys ?? STANDARD_KEYS;
  }

  /** An object for data of this run, shared by hooks and handler. */
  get local(): Record<string, unknown> {
    this.#local ??= {};
    return this.#local;
  }

  /**
   * Opens a resource for this run with the first call. It is committed if the run succeeds, rolled back otherwise, and then
   * closed.
   */
  resource<Handle>(resource: Resource<Handle, TaskContext<App>>): Promise<Handle> {
    if (this.#endedBy !== undefined) return Promise.reject(this.#endedBy);
    this.#resources ??= new RunResources<TaskContext<App>>(this, (message, error) =>
      this.logger.error(message, { error }),
    );
    return this.#resources.get(resource);
  }

  /**
   * For pools: the run is over, with this error, though its handler is not. What it borrowed is given back now.
   * @internal
   */
  end(reason: Error): void {
    this.#endedBy = reason;
    void this.#resources?.rollback(reason);
    this.#onEnd?.(reason);
  }

  /** For instruments: `listener` is called by {@link end}. @internal */
  onEnd(listener: (reason: Error) => void): void {
    this.#onEnd = listener;
  }

  /** The error that ended the run from outside, so that it does not count though its handler returned. @internal */
  get endedBy(): Error | undefined {
    return this.#endedBy ?? revokedBy(this.#controller.signal);
  }

  /** What the run has borrowed, for those who end the run; undefined when it has asked for nothing. @internal */
  get resources(): RunResources<TaskContext<App>> | undefined {
    return this.#resources;
  }

  /** Whether what the run sends goes to {@link captureSend} and to no broker. @internal */
  get isCapturing(): boolean {
    return this.#runtime.captureSend !== undefined;
  }

  /** @internal */
  captureSend(sent: SentTask): void {
    this.#runtime.captureSend?.(sent);
  }

  /** @throws EncodeError when a value cannot be stored as the run's result. @internal */
  assertStorable(value: unknown): void {
    this.#runtime.assertStorable(this.request, value);
  }

  /**
   * Throws `signal.reason` when the run is to end: a checkpoint for handlers that compute, or wait for what takes no signal.
   *
   * @throws SoftTimeLimitExceeded, TimeLimitExceeded, TaskRevokedError, WorkerShutdownError.
   */
  throwIfAborted(): void {
    // A handler that computes keeps the timer of its own limit from firing.
    this.#lookAtSoftLimit?.();
    this.#controller.signal.throwIfAborted();
  }

  /** For pools: `look` does at once what is due by the run's soft time limit. @internal */
  watchSoftLimit(look: () => void): void {
    this.#lookAtSoftLimit = look;
  }

  /**
   * The `maxRetries` of the last `retry()` in this run, which automatic retries keep to; null: none was given. Celery:
   * Task.override_max_retries.
   * @internal
   */
  get maxRetriesOfCall(): number | null {
    return this.#maxRetriesOfCall;
  }

  /**
   * Asks for another run: `throw task.retry({ countdown: 5 })`. Like Celery's it throws by itself, so a forgotten
   * `throw` does no harm; the new message is sent after the handler has ended.
   *
   * @returns the Retry, with `throw: false`.
   * @throws Retry; `exc`, or MaxRetriesExceededError without one, when no retry is left; `exc` (or Retry) when the handler
   * was called directly.
   */
  retry(options: RetryOptions = {}): Retry {
    this.#maxRetriesOfCall = options.maxRetries ?? this.#maxRetriesOfCall;
    return askForRetry(this.name, this.#task.options, this.request, options);
  }

  /**
   * Sends another task, or a whole canvas, in this one's place: with its id, its callbacks, its place in a chain, a group
   * or a chord. `throw await task.replace(signature)`; as in Celery it throws by itself, and the task ends there.
   *
   * @throws Ignore; ImproperlyConfigured for what can't replace a task; what keeps it from being sent.
   */
  async replace(signature: object): Promise<never> {
    throw await this.#canvas('replace').replace(this, signature);
  }

  /**
   * Adds a task to the chord whose header this one belongs to.
   *
   * @param options.lazy - do not send it: the signature is returned for that. @defaultValue false
   * @returns the result of the task.
   * @throws ValueError in Python's words outside of a chord.
   */
  async addToChord(signature: object, options: { readonly lazy?: boolean } = {}): Promise<unknown> {
    return this.#canvas('addToChord').addToChord(this, signature, options.lazy ?? false);
  }

  #canvas(what: string): TaskCanvas {
    const { canvas } = this.#runtime;
    if (canvas === undefined) throw new IllegalStateError(`task "${this.name}": ${what}() needs a worker or an app`);
    return canvas;
  }

  /** Notes a task that this one has sent, unless its option `trail` is off. Celery: Task.add_trail. @internal */
  addTrail(child: ResultTuple): void {
    if (this.#task.options.trail !== false) (this.request.children ??= []).push(child);
  }

  /**
   * Stores a state of the task's own (or of another task's, `taskId`), which clients see until the next one.
   *
   * @param update.state - such as `PROGRESS`.
   * @param update.meta - what is stored as the result. @defaultValue null
   */
  async updateState(update: {
    readonly state: string;
    readonly meta?: unknown;
    readonly taskId?: string;
  }): Promise<void> {
    if (typeof update.state !== 'string' || update.state === '') {
      throw new TypeError(`task "${this.name}": updateState needs a state, such as "PROGRESS"`);
    }
    // A task that was terminated is revoked; what it still does must not say otherwise.
    if (this.endedBy !== undefined) throw this.endedBy;
    await this.#runtime.updateState(this.request, update.taskId ?? this.request.id, update.state, update.meta ?? null);
  }

  /**
   * Stores state PROGRESS with how far the task is; a job's run saves it as its checkpoint each 10 steps, or 5 %, unless
   * the handler saves checkpoints of its own. With the task's option `pauseOnProgress` the job may pause here.
   *
   * @param current - steps done, of `total`; the percentage is 0 when the total is.
   * @param extra - entries that stand beside the others in the stored object.
   */
  async progress(
    current: number,
    total: number,
    message = '',
    extra: Readonly<Record<string, unknown>> = {},
  ): Promise<void> {
    await this.#storeProgress(current, total, message, extra);
    if (!this.#isJob) return;
    if (this.#task.options.pauseOnProgress === true) await this.job.pauseAtProgress(current, total, extra);
    await this.job.keepProgress(current, total, extra);
  }

  /** Asked without making what only jobs need. */
  get #isJob(): boolean {
    const { headers, kwargs } = this.request;
    return this.#jobRun?.isJob ?? (this.#task.options.job === true || isJobMessage(headers, kwargs));
  }

  async #storeProgress(
    current: number,
    total: number,
    message: string,
    extra: Readonly<Record<string, unknown>>,
  ): Promise<void> {
    const percentage = total > 0 ? Math.trunc((current / total) * 100) : 0;
    // Several names for one thing: monitors in the field read one or the other, and celery-progress the first two.
    const forProgressBars = { percent: percentage, description: message };
    const meta = { ...forProgressBars, ...extra, current, total, percentage, progress_percentage: percentage, message };
    this.#lastProgress = meta;
    await this.updateState({ state: 'PROGRESS', meta });
  }

  /** Sends an event of the task's own, such as `task-imported`, with its uuid and the fields given. */
  async sendEvent(type: string, fields: Readonly<Record<string, unknown>> = {}): Promise<void> {
    await this.#runtime.sendEvent(type, { uuid: this.request.id, ...fields });
  }
}

const running = oneForAllCopies('currentTask', () => new AsyncLocalStorage<TaskContext>());

/**
 * Calls `work` with `context` as the current task. Measured on Node 20: 0.1 µs a synchronous run, 0.5 µs an
 * asynchronous one, which is little against the round trip that brings a task.
 */
export function runAsCurrent<Result>(context: TaskContext, work: () => Result): Result {
  return running.run(context, work);
}

/** The task that runs here, seen from anywhere below its handler; undefined outside of one. */
export function findCurrentTask(): TaskContext | undefined {
  return running.getStore();
}

/**
 * The task that runs here, seen from anywhere below its handler.
 *
 * @throws IllegalStateError outside of a task; {@link findCurrentTask} gives undefined there.
 */
export function currentTask(): TaskContext {
  const context = running.getStore();
  if (context === undefined)
    throw new IllegalStateError('no task runs here: currentTask() was called outside of a handler');
  return context;
}
