/**
 * Runs a step as another task, its *child*. The journal has each step's calls in the order of its starts, so that a later
 * run sees the same failures in the same order, and then waits for the call that is still open.
 */
import { randomUUID } from 'node:crypto';
import type { AnySignature, TaskSignature } from '../../../canvas/signature.ts';
import type { Config } from '../../../config/config.ts';
import { BackendError, TimeoutError } from '../../../errors.ts';
import { readWireException, toWireException } from '../../../protocol/exceptions.ts';
import { resumedIds } from '../../../protocol/job-message.ts';
import type { TaskMeta } from '../../../protocol/result-meta.ts';
import { FAILURE, PENDING, READY_STATES, SUCCESS } from '../../../protocol/states.ts';
import { parseIso8601 } from '../../../protocol/values/iso8601.ts';
import { AsyncResult } from '../../../results/async-result.ts';
import { valueOf } from '../../../results/value.ts';
import type { TaskContext } from '../../../tasks/context/context.ts';
import type { TaskRequest } from '../../../tasks/outcome/request.ts';
import type { ChildCall } from '../store/journal-fields.ts';
import type { Journal } from './journal.ts';

/** How long after its send a child may take before the parent gives up its slot. */
const MAX_HOLD_MS = 1000;
/** The parent checks again after a quarter of the time that it has waited, within these bounds. */
const SNOOZE_MS = { min: 500, max: 30_000 };

export class ChildCalls {
  readonly #task: TaskContext;
  readonly #journal: Journal;
  /** The number of failed calls that each step has thrown in this run. */
  readonly #thrown = new Map<string, number>();

  constructor(task: TaskContext, journal: Journal) {
    this.#task = task;
    this.#journal = journal;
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

  /** Returns the child's result. @throws its error, or the snooze with which the run waits for it. */
  async run(name: string, signature: AnySignature): Promise<unknown> {
    const { request } = this.#task;
    const calls = (this.#journal.calls().get(name) ?? []).filter((call) => !isObsolete(call, request));
    const index = this.#thrown.get(name) ?? 0;
    let call = calls[index] ?? newCall(signature, request.retries);
    const save = (change: Partial<ChildCall>): Promise<void> => {
      calls[index] = call = { ...call, ...change };
      return this.#journal.saveCalls(name, calls);
    };
    if (!hasFailed(call)) {
      const isNew = index === calls.length;
      if (isNew) await save({});
      const outcome = await this.#outcomeOf(name, signature, call, isNew, save);
      if (outcome?.status === SUCCESS) return outcome.result;
      await save({
        retries: request.retries,
        parentId: request.id,
        failure: outcome === null ? 'timeout' : failureOf(outcome),
      });
    }
    this.#thrown.set(name, index + 1);
    throw this.#errorOf(name, signature, call);
  }

  isWaiting(name: string): boolean {
    return (
      this.#journal
        .calls()
        .get(name)
        ?.some((call) => !hasFailed(call)) === true
    );
  }

  /** Makes the next run send new calls in place of the failed ones. */
  async forgetFailures(): Promise<void> {
    for (const [name, calls] of this.#journal.calls()) {
      if (calls.some(hasFailed))
        await this.#journal.saveCalls(
          name,
          calls.filter((call) => !hasFailed(call)),
        );
    }
  }

  /** Sends the call if necessary. Returns null if no outcome has come in time. */
  async #outcomeOf(
    name: string,
    signature: AnySignature,
    call: ChildCall,
    isNew: boolean,
    save: (change: Partial<ChildCall>) => Promise<void>,
  ): Promise<Outcome | null> {
    const task = this.#task;
    let result: AsyncResult = new AsyncResult(call.id, signature.port().results);
    let { dueMs } = call;
    if (!call.isSent && (isNew || task.isCapturing || (await result.state()) === PENDING)) {
      try {
        result = await (signature as TaskSignature<never>).applyAsync({ taskId: call.id, ignoreResult: false });
      } catch (error) {
        task.throwIfAborted();
        return { status: FAILURE, result: toWireException(error), traceback: null };
      }
      dueMs = dueTimeOf(signature);
      // A unique or debounced task may answer under the id of another call.
      await save({ isSent: true, id: result.id, dueMs });
    }
    const lifetimeMs = this.#resultLifetimeMs;
    if (!task.isCapturing) {
      const { isEager, calledDirectly } = task.request;
      // Without a worker, nothing would run the task again after a snooze.
      const waitMs = dueMs + (isEager || calledDirectly ? lifetimeMs : MAX_HOLD_MS) - Date.now();
      const meta = await metaWithin(
        result,
        waitMs <= MAX_HOLD_MS || isEager || calledDirectly ? waitMs : 0,
        task.signal,
      );
      if (READY_STATES.has(meta.status)) return meta;
      if (isEager || calledDirectly || Date.now() > dueMs + lifetimeMs) return null;
    }
    const waitedMs = Date.now() - dueMs;
    const delayMs = Math.min(Math.max(waitedMs / 4, SNOOZE_MS.min), SNOOZE_MS.max, lifetimeMs / 4);
    task.logger.debug(`step "${name}" waits for ${signature.task}[${result.id}]`);
    throw task.snooze(Math.round(Math.max(0, -waitedMs) + delayMs) / 1000);
  }

  #errorOf(name: string, signature: AnySignature, { id, failure }: ChildCall): unknown {
    if (typeof failure === 'object') return valueOf(failure, signature.port().results.errors);
    return new TimeoutError(
      `step "${name}" has found no outcome of ${signature.task}[${id}] within result_expires, so it is unknown whether that task ran. Check its queue, and that it stores its result`,
    );
  }

  get #resultLifetimeMs(): number {
    const { config } = this.#task.app as { readonly config: Config };
    return (config.resultExpires ?? 0) * 1000 || Infinity;
  }
}

type Outcome = Pick<TaskMeta, 'status' | 'result' | 'traceback'>;

function newCall(signature: AnySignature, retries: number): ChildCall {
  return { id: randomUUID(), isSent: false, dueMs: dueTimeOf(signature), retries };
}

/** Returns a call that has failed with this error, for tests. */
export function failedCall(error: Error, retries: number): ChildCall {
  const failure = { status: FAILURE, result: toWireException(error), traceback: null };
  return { id: randomUUID(), isSent: true, dueMs: Date.now(), retries, failure };
}

/**
 * Returns true for a call that failed before a retry, or before the job failed. A run normally forgets those as it ends,
 * but not if it ended before its first step, or was killed at its hard time limit.
 */
function isObsolete(call: ChildCall, { id, retries, headers }: TaskRequest): boolean {
  const { parentId = id } = call;
  // A job lists the paused jobs that it continues, but no failed one.
  return hasFailed(call) && (call.retries < retries || !(parentId === id || resumedIds(headers).includes(parentId)));
}

function hasFailed({ failure }: ChildCall): boolean {
  return failure !== undefined;
}

/** The error is copied, because the parent may wait for longer than the child's result is kept. */
function failureOf({ status, result, traceback }: Outcome): Outcome {
  return { status, traceback, result: readWireException(result) ?? toWireException(result) };
}

function dueTimeOf({ options: { eta, countdown } }: AnySignature): number {
  const etaMs = typeof eta === 'string' ? parseIso8601(eta)?.epochMs : Number(eta ?? NaN);
  return Math.max(Date.now() + (Number(countdown) || 0) * 1000, etaMs || 0);
}

async function metaWithin(result: AsyncResult, waitMs: number, signal: AbortSignal): Promise<TaskMeta> {
  if (waitMs > 0)
    await result.get({ timeout: waitMs / 1000, propagate: false, signal }).catch((error: unknown) => {
      if (!(error instanceof TimeoutError)) throw error;
    });
  return result.meta();
}
