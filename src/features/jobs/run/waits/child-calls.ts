/**
 * Runs a step as another task, its *child*. The journal has each step's calls in the order of its starts, so that a later
 * run sees the same failures in the same order, and then waits for the call that is still open.
 */
import { createHash, randomUUID } from 'node:crypto';
import type { Backend } from '../../../../backend/backend.ts';
import type { AnySignature } from '../../../../canvas/signature.ts';
import type { CoreApp } from '../../../../client/app.ts';
import { BackendError, IllegalStateError, TimeoutError } from '../../../../errors.ts';
import { newChildId } from '../../../../protocol/child-ids.ts';
import { storedException, toWireException } from '../../../../protocol/exceptions.ts';
import type { TaskMeta } from '../../../../protocol/result-meta.ts';
import { dumps, loads } from '../../../../protocol/serializers/json.ts';
import { FAILURE, PENDING, READY_STATES, SUCCESS } from '../../../../protocol/states.ts';
import { parseIso8601 } from '../../../../protocol/values/iso8601.ts';
import { waitsOf } from '../../../../protocol/waits.ts';
import { valueOf } from '../../../../results/value.ts';
import { partsOf, type TaskContext } from '../../../../tasks/context/context.ts';
import { headerConfigOf } from '../../../../tasks/context/passed-headers.ts';
import { Chunker } from '../../../../util/async/chunker.ts';
import { tryOr } from '../../../../util/values/try-or.ts';
import { hashOf } from '../../store/format/call.ts';
import type { ChildCall, Rank } from '../../store/format/journal-fields.ts';
import type { Activity } from '../tree/activity.ts';
import { callOf, ChildSender, type Outcome } from './child-sender.ts';
import type { Journal } from '../journal/journal.ts';
import type { OpenWaits, Wait } from './open-waits.ts';
import { attemptOf, isOfAttempt, type Replay } from '../outcomes/step-failures.ts';
import { isWholeCopy } from '../outcomes/stored-error.ts';

/** A child that another app sends may store its result elsewhere, so it is polled, after a quarter of the time waited so far. */
const POLL_MS = { min: 500, max: 30_000 };
const MAX_READ_IDS = 500;

/** A random id for each definition of a task in this process. */
const loadIds = new WeakMap<object, string>();

/** One start of a step that is a call. */
export interface CallStep {
  readonly name: string;
  /** Undefined for a step that a deploy has changed into a function while its call was open. */
  readonly signature: AnySignature | undefined;
}

export class ChildCalls {
  readonly #task: TaskContext;
  readonly #journal: Journal;
  readonly #waits: OpenWaits;
  readonly #sender: ChildSender;
  /** The number of failed calls that each step has thrown in this run. */
  readonly #thrown = new Map<string, number>();
  readonly #readers = new Map<Backend, Chunker<string, TaskMeta>>();
  #hasWarned = false;

  constructor(task: TaskContext, journal: Journal, waits: OpenWaits) {
    this.#task = task;
    this.#journal = journal;
    this.#waits = waits;
    this.#sender = new ChildSender(task);
  }

  /** @throws TypeError or BackendError if the signature cannot be a step. */
  async check(name: string, signature: AnySignature): Promise<void> {
    if (signature.subtaskType !== null)
      throw new TypeError(
        `step "${name}" can run one task, but not a ${signature.subtaskType}. Make each of its tasks a step of its own`,
      );
    const port = signature.port();
    if (this.#task.isCapturing || port.config().taskAlwaysEager || (await port.results.backend()).isEnabled) return;
    throw new BackendError(
      `step "${name}" needs the result of ${signature.task}, but no result backend is configured: set result_backend`,
    );
  }

  /**
   * Compares a start's task and arguments with those of its stored call. Returns an error if only a mistake in the handler
   * explains a difference. Otherwise the stored call counts.
   */
  mismatch({ name, signature }: CallStep): Error | undefined {
    const call = this.#currentCall(name);
    if (signature === undefined || call?.hash === undefined || call.hash === this.#hashOf(signature)) return undefined;
    const text = `step "${name}" calls ${signature.task} with other arguments than in an earlier run`;
    const advice = 'Compute the arguments in a step, so that each run has the same';
    if (this.#expectsSameArguments(call)) return new IllegalStateError(`${text}. ${advice}`);
    const { job, log, logger } = this.#task;
    if (!this.#hasWarned)
      (job.isJob ? log : logger).warn(
        `${text}, but gets the outcome of the earlier call. That is expected after a deploy, retry or resume. If there was none: ${advice}`,
      );
    this.#hasWarned = true;
    return undefined;
  }

  /** Stores the hash of a call whose outcome a test has supplied, unless it has one. Returns its index among the step's starts then. */
  async noteArguments({ name, signature }: CallStep): Promise<number | undefined> {
    const [calls, index] = [this.#callsOf(name), this.#thrown.get(name) ?? 0];
    const isSupplied = index < calls.length || this.#journal.results.has(name);
    if (signature === undefined || !isSupplied || calls[index]?.hash !== undefined) return undefined;
    calls[index] = { ...this.#newCall(signature), ...calls[index] };
    await this.#journal.saveNote('calls', name, calls);
    return index;
  }

  /** Returns false if a deploy, a retry, a resume or the masked copy of an error may have changed a call's arguments. */
  #expectsSameArguments({ author }: ChildCall): boolean {
    const failures = [...this.#journal.notes('failures').values()].flat();
    return author === this.#author && failures.every(({ error }) => isWholeCopy(error));
  }

  /** A deploy loads the task anew, so the same definition rules one out. */
  get #author(): string {
    if (this.#task.isCapturing) return 'test';
    const { task: definition } = partsOf(this.#task);
    const { id, retries } = this.#task.request;
    const load = loadIds.getOrInsertComputed(definition, () => randomUUID());
    return createHash('sha256').update(`${load} ${id} ${retries}`).digest('base64url').slice(0, 8);
  }

  /** Call this once for each start. Returns undefined unless the call of that start has failed. */
  replay(step: CallStep): Replay | undefined {
    const call = this.#currentCall(step.name);
    return call?.failure === undefined ? undefined : { error: this.#throwNext(step, call), rank: call };
  }

  /** Returns the failed calls that this run will throw again. */
  failedOf(name: string): readonly Rank[] {
    return this.#callsOf(name).filter(({ failure }) => failure !== undefined);
  }

  /** Returns true if an unfinished step has sent a call whose outcome it has not seen. */
  isOpen(name: string): boolean {
    const last = this.#journal.notes('calls').get(name)?.at(-1);
    return last?.isSent === true && last.failure === undefined && !this.#journal.results.has(name);
  }

  /** Sends the call if necessary, and returns its result. @param rankFailure - called once it has failed @throws its error */
  async run(step: CallStep, untilMs: number | null, activity: Activity, rankFailure: () => Rank): Promise<unknown> {
    const { name, signature } = step;
    const calls = this.#callsOf(name);
    const index = signature === undefined ? calls.length - 1 : (this.#thrown.get(name) ?? 0);
    const isNew = index === calls.length;
    if (isNew && untilMs === null && signature !== undefined) await this.#sender.checkCanStart(name, signature);
    let call = calls[index] ?? this.#newCall(signature as AnySignature);
    const save = async (change: Partial<ChildCall>): Promise<void> => {
      calls[index] = call = { ...call, ...change };
      const record = this.#journal.stepOf(name);
      await Promise.all([
        this.#journal.saveNote('calls', name, [...calls]),
        record === undefined || record.taskId === call.id || this.#journal.saveStep({ ...record, taskId: call.id }),
      ]);
    };
    if (isNew) await save({});
    let outcome: Outcome | undefined;
    if (!call.isSent && signature !== undefined) {
      const mayBeSent = !isNew && !this.#task.isCapturing && (await this.#read(step, call.id)).status !== PENDING;
      const former = this.#journal.notes('former').get(name);
      const options = { former: former?.hash === call.hash ? former : undefined, isSent: mayBeSent };
      outcome = await this.#sender.send(signature, call.id, options, (sent) =>
        save({ isSent: true, dueMs: dueTimeOf(signature), ...sent }),
      );
    }
    outcome ??= await this.#outcomeOf(step, call, untilMs, activity, isNew);
    if (outcome?.status === SUCCESS) return outcome.result;
    if (outcome === undefined && call.isJoined !== true) await this.#sender.cancel(step.signature, call.id);
    const { id, hash, isJoined } = call;
    const isPastDeadline = outcome === undefined && untilMs !== null && Date.now() >= untilMs;
    const keptUntilMs = outcome === undefined || !call.isSent ? 0 : this.#expiryOf(outcome.dateDone);
    await Promise.all([
      save({
        ...attemptOf(this.#task.request),
        ...(isPastDeadline && { isPastDeadline }),
        failure: outcome === undefined ? 'timeout' : failureOf(outcome),
        ...rankFailure(),
      }),
      this.#journal.saveNote('former', name, { id, keptUntilMs, ...(hash && { hash }), ...(isJoined && { isJoined }) }),
    ]);
    throw this.#throwNext(step, call);
  }

  /** Makes the next start of these steps call anew if they have failed. @param names - by default, all steps */
  async forget(names: Iterable<string> = this.#journal.notes('calls').keys()): Promise<void> {
    await Promise.all(
      Array.from(names, async (name) => {
        const calls = this.#journal.notes('calls').get(name) ?? [];
        const kept = calls.filter(({ failure }) => failure === undefined);
        this.#thrown.delete(name);
        if (kept.length < calls.length) await this.#journal.saveNote('calls', name, kept);
      }),
    );
  }

  /** Returns undefined if no outcome has come in time. */
  async #outcomeOf(
    step: CallStep,
    call: ChildCall,
    untilMs: number | null,
    activity: Activity,
    isNew: boolean,
  ): Promise<Outcome | undefined> {
    const wait: Wait = { name: step.name, kind: 'call', taskId: call.id, untilMs };
    if (this.#task.isCapturing) return this.#waits.wait(activity, wait).then(() => undefined);
    // The worker has woken this run because of an outcome, so the run must not be suspended before it has looked.
    let meta = isNew ? undefined : await this.#read(step, call.id);
    if (meta !== undefined && READY_STATES.has(meta.status)) return meta;
    const limits = this.#limitsOf(step, call, untilMs);
    if (Date.now() >= (limits.untilMs ?? Infinity)) return undefined;
    const backend = await this.#backendOf(step);
    const sentAtMs = call.dueMs <= Date.now() ? call.dueMs : 0;
    const watch = (onEnd: () => void): (() => void) =>
      backend.watch([call.id], (ready) => {
        meta = ready;
        onEnd();
      });
    await this.#waits.wait(activity, { sentAtMs, watch, ...wait, ...limits });
    if (meta === undefined || !READY_STATES.has(meta.status)) meta = await this.#read(step, call.id);
    return READY_STATES.has(meta.status) ? meta : undefined;
  }

  /** Returns when a call is given up. Without a timeout, that takes `result_expires` and a search by the worker. */
  #limitsOf(
    { signature }: CallStep,
    call: ChildCall,
    untilMs: number | null,
  ): Pick<Wait, 'untilMs' | 'loss' | 'pollAtMs'> {
    const { canvas } = this.#app;
    const expiresAtMs = untilMs === null ? this.#expiryOf(call.dueMs) : null;
    if (this.#waits.staysInMemory) return { untilMs: untilMs ?? expiresAtMs };
    const isExpired = Date.now() > (expiresAtMs ?? Infinity);
    if (signature !== undefined && signature.port() !== canvas) {
      const delayMs = Math.min(Math.max((Date.now() - call.dueMs) / 4, POLL_MS.min), POLL_MS.max);
      return { untilMs: isExpired ? 0 : untilMs, pollAtMs: Math.max(Date.now(), call.dueMs) + delayMs };
    }
    if (isExpired && waitsOf(this.#task.request)?.loss?.lost?.includes(call.id) === true) return { untilMs: 0 };
    // Only the bindings of an exchange know the queue of some calls. It is then unknown whether their message exists.
    const queue = expiresAtMs === null ? undefined : signature && canvas.queueOf?.(callOf(signature));
    return queue === undefined || expiresAtMs === null ? { untilMs } : { untilMs, loss: { atMs: expiresAtMs, queue } };
  }

  /** Reads a task's state together with those that other steps need in the same tick. */
  async #read(step: CallStep, id: string): Promise<TaskMeta> {
    const backend = await this.#backendOf(step);
    const run = (ids: string[]) => this.#task.outlastOutage(() => backend.fetchMany(ids));
    return this.#readers.getOrInsertComputed(backend, () => new Chunker({ maxItems: MAX_READ_IDS, run })).add(id);
  }

  #backendOf({ signature }: CallStep): Promise<Backend> {
    return (signature?.port().results ?? this.#app).backend();
  }

  /** Counts a failed call as thrown, and returns its error. */
  #throwNext({ name, signature }: CallStep, { id, failure, isPastDeadline }: ChildCall): unknown {
    this.#thrown.set(name, (this.#thrown.get(name) ?? 0) + 1);
    if (typeof failure === 'object') return valueOf(failure, (signature?.port().results ?? this.#app).errors);
    const child = `${signature?.task ?? 'task '}[${id}]`;
    return new TimeoutError(
      isPastDeadline === true
        ? `step "${name}" has timed out while it waited for ${child}`
        : `step "${name}" has found no outcome of ${child} within result_expires, so it is unknown whether that task ran. Check its queue, and that it stores its result`,
    );
  }

  #callsOf(name: string): ChildCall[] {
    const calls = this.#journal.notes('calls').get(name) ?? [];
    return calls.filter((call) => call.failure === undefined || isOfAttempt(call, this.#task.request));
  }

  #currentCall(name: string): ChildCall | undefined {
    return this.#callsOf(name)[this.#thrown.get(name) ?? 0];
  }

  #newCall(signature: AnySignature): ChildCall {
    const [dueMs, hash] = [dueTimeOf(signature), this.#hashOf(signature)];
    return { id: newChildId(), isSent: false, dueMs, hash, author: this.#author, ...attemptOf(this.#task.request) };
  }

  #hashOf({ task, args, kwargs }: AnySignature): string {
    // An interrupted test gives its job a new id where a worker would keep it.
    const call = { task, args, kwargs, headers: {} };
    const { app, isCapturing, request } = this.#task;
    return hashOf(headerConfigOf(app), isCapturing ? withoutId(call, request.id) : call);
  }

  /** Returns when a result from this time expires, in Unix milliseconds, or null if it never does. */
  #expiryOf(time: number | string | null = null): number | null {
    const seconds = this.#app.config.resultExpires ?? 0;
    const atMs = typeof time === 'string' ? parseIso8601(time)?.epochMs : time;
    return seconds > 0 ? (atMs ?? Date.now()) + seconds * 1000 : null;
  }

  get #app(): CoreApp {
    return this.#task.app as CoreApp;
  }
}

/** Returns a call that has failed with this error, for tests. */
export function failedCall(error: Error, retries: number): ChildCall {
  const call = { id: newChildId(), isSent: true, dueMs: Date.now(), retries };
  if (error instanceof TimeoutError) return { ...call, failure: 'timeout', isPastDeadline: true };
  return { ...call, failure: { status: FAILURE, result: toWireException(error), traceback: null } };
}

function withoutId<Call>(call: Call, id: string): Call {
  // It may have a test double, or a value for another serializer.
  return tryOr(() => loads(dumps(call).replaceAll(id, '')) as Call, call);
}

/** The error is copied, because the parent may wait for longer than the child's result is kept. */
function failureOf({ status, result, traceback }: Outcome): Outcome {
  return { status, traceback, result: storedException(result) ?? toWireException(result) };
}

function dueTimeOf({ options: { eta, countdown } }: AnySignature): number {
  const etaMs = typeof eta === 'string' ? parseIso8601(eta)?.epochMs : Number(eta ?? NaN);
  return Math.max(Date.now() + (Number(countdown) || 0) * 1000, etaMs || 0);
}
