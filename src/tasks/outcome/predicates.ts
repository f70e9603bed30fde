/**
 * Base class of the errors that a task throws for control flow: Retry, Ignore, Reject and Pause. `runTask` converts
 * them to outcomes, and they never trigger an automatic retry.
 * Counterpart: TaskPredicate and its children in celery/exceptions.py (5.6.3).
 */
import { CeleriacError, shareErrorClasses } from '../../errors.ts';
import { etaOf, type Waits } from '../../protocol/waits.ts';
import { readSafely } from './failure.ts';
import { tryOr } from '../../util/values/try-or.ts';

export abstract class TaskPredicate extends CeleriacError {}

/** Describes how the message of the next attempt differs from the current one. */
export interface RetryPlan {
  /** The retry count of the next attempt, which is the current count plus one, except after a snooze. */
  readonly retries: number;
  /** The delay in seconds, or null if `eta` is set. */
  readonly countdownSeconds: number | null;
  /** The start time in ISO 8601, or null if `countdownSeconds` is set. */
  readonly eta: string | null;
  /** New positional arguments, or null to keep the current ones. */
  readonly args: readonly unknown[] | null;
  /** New keyword arguments, or null to keep the current ones. */
  readonly kwargs: Readonly<Record<string, unknown>> | null;
  /** The `undefined` arguments, which JSON from a child process would lose. @internal */
  readonly omitted?: readonly (number | string)[];
  /** Send options that override those of the current message. */
  readonly options: RetryMessageOptions;
  /** Set if the task has said what becomes of its checkpoint and steps. */
  readonly checkpoint?: 'keep' | 'clear';
  /** Set if the task has called `task.snooze()`. */
  readonly snooze?: SnoozeOptions;
}

/** Options of `task.snooze()`. */
export interface SnoozeOptions {
  /**
   * If true, no task with the same key of this task's `limits.rate` starts before the snooze is over, on any worker.
   * @defaultValue false
   */
  readonly postponeLimit?: boolean;
  /**
   * Whether the next run goes on from the checkpoint and steps, or starts anew. If there are any, only a snooze with this
   * option passes on the handler's changes to the arguments.
   */
  readonly checkpoint?: 'keep' | 'clear';
}

/** Send options that a retry can override. */
export interface RetryMessageOptions {
  /** The queue for the next attempt. By default, it goes where the current message was sent. */
  readonly queue?: string;
  /** The key by which the exchange selects the queues. */
  readonly routingKey?: string;
  /** Message priority. On Redis, 0 is the highest. */
  readonly priority?: number;
  /** Discard the retry if it has not started within this many seconds or by this time. */
  readonly expires?: number | Date | string;
  /** Hard time limit in seconds. Null removes the message's limit, so that the task's or the worker's applies. */
  readonly timeLimit?: number | null;
  /** Soft time limit in seconds. Null removes the message's limit, so that the task's or the worker's applies. */
  readonly softTimeLimit?: number | null;
  /** The format of the message body, such as `json` or `msgpack`. */
  readonly serializer?: string;
  /** The method that compresses the message body, such as `gzip`. */
  readonly compression?: string;
  /** Custom headers that replace those of the current message. */
  readonly headers?: Readonly<Record<string, unknown>>;
  /** If true, the worker does not store the task's result. */
  readonly ignoreResult?: boolean;
}

/** Thrown by `task.retry()` and `task.snooze()` to run the task again. */
export class Retry extends TaskPredicate {
  static readonly excType = 'Retry';
  static readonly excModule = 'celery.exceptions';
  /** The time and the options of the next attempt. */
  readonly plan: RetryPlan;
  /** The error that caused the retry, if any. It is stored as the result of the RETRY state. */
  readonly exc: unknown;

  /**
   * @param when - the retry time for the log, such as `in 5s` or `at 2026-01-01T00:00:00Z`.
   * @param reason - the causing error, formatted as Python prints it.
   */
  constructor(plan: RetryPlan, when: string, exc?: unknown, reason: string | null = null) {
    super('CELERIAC_RETRY', `Retry ${when}${reason === null ? '' : `: ${reason}`}`, { cause: exc });
    this.plan = plan;
    this.exc = exc;
  }
}

/** The error that ends a run with only waits left. Middleware and resources see it as a snooze, and so roll back. */
export type Suspension = Retry & { readonly waits: Waits };

const MAX_NAMED_WAITS = 3;

export function suspensionFor(waits: Waits, retries: number): Suspension {
  const countdownSeconds = Math.max(1, etaOf(waits) - Date.now()) / 1000;
  const plan = { retries, countdownSeconds, eta: null, args: null, kwargs: null, options: {}, snooze: {} };
  const names = waits.steps.slice(0, MAX_NAMED_WAITS).map(({ name }) => JSON.stringify(name));
  return Object.assign(new Retry(plan, `when a wait has ended (snoozed): ${names.join(', ')}`), { waits });
}

/** Throw this to finish a task without changing its state. Nothing is stored, and the message is acknowledged. */
export class Ignore extends TaskPredicate {
  static readonly excType = 'Ignore';
  static readonly excModule = 'celery.exceptions';
  constructor(reason = 'Ignore') {
    super('CELERIAC_IGNORE', reason);
  }
}

/** A call that continues a task: its retry, or the one task that replaces it. */
export interface NextCall {
  readonly task: string;
  readonly args: readonly unknown[];
  readonly kwargs: Readonly<Record<string, unknown>>;
  readonly queue: string;
  /** Its custom headers, which may lack those that it inherits. */
  readonly headers?: Readonly<Record<string, unknown>>;
}

/** Describes what `task.replace()` has sent. */
export interface Replacement {
  /** Null if the replacement is a canvas, or is not sent to one known queue. */
  readonly call: NextCall | null;
  /** True if the task that takes over the id stores no result. */
  readonly ignoresResult: boolean;
}

/** Creates the Ignore error that ends a task after its replacement was sent. */
export function replacedWith(replacement: Replacement): Ignore {
  return Object.defineProperty(new Ignore('Replaced by new task'), 'replacement', { value: replacement });
}

/** Returns what `replacedWith` attached to an Ignore error, or undefined if the task was not replaced. */
export function sentReplacement(ignore: Ignore): Replacement | undefined {
  return (ignore as { readonly replacement?: Replacement }).replacement;
}

const replacements = new WeakMap<object, { readonly value: unknown }>();

/**
 * Creates the Ignore error for a replaced eager task, with the replacement's return value attached as the task's
 * result.
 */
export function replacedBy(value: unknown): Ignore {
  const ignore = new Ignore('Replaced by new task');
  replacements.set(ignore, { value });
  return ignore;
}

/** Returns the value that `replacedBy` attached to an Ignore error, or undefined if there is none. */
export function replacementOf(thrown: unknown): { readonly value: unknown } | undefined {
  return typeof thrown === 'object' && thrown !== null ? replacements.get(thrown) : undefined;
}

/**
 * Throw this to reject the task's message, or to requeue it with `requeue`. Requires `acksLate`, because the message is
 * otherwise already acknowledged.
 */
export class Reject extends TaskPredicate {
  static readonly excType = 'Reject';
  static readonly excModule = 'celery.exceptions';
  /** The text or error that the worker logs as the cause. */
  readonly reason: unknown;
  /** True if the message returns to its queue. */
  readonly requeue: boolean;
  constructor(reason: unknown = null, options: { readonly requeue?: boolean } = {}) {
    super('CELERIAC_REJECT', `reject requeue=${String(options.requeue ?? false)}: ${describeReason(reason)}`, {
      cause: reason,
    });
    this.reason = reason;
    this.requeue = options.requeue ?? false;
  }
}

/**
 * Thrown by a step, a list or `task.pausePoint()` to pause a job. When resumed, the job continues under a new id. With the
 * option `handOver`, it is also thrown at a shutdown, and the job then continues by itself.
 */
export class Pause extends TaskPredicate {
  constructor() {
    super('CELERIAC_PAUSE', 'the job is paused');
  }
}

/** Creates the error that ends a run whose job another worker will continue. */
export function handOver(): Pause {
  return Object.assign(new Pause(), { isHandOver: true });
}

/**
 * Formats a rejection reason. It is usually an error or a string, and any other value is shown as JSON or by its type.
 */
export function describeReason(reason: unknown): string {
  if (reason instanceof Error) return `${reason.name}: ${reason.message}`;
  if (typeof reason === 'string') return reason;
  // `JSON.stringify` returns undefined for functions and symbols.
  return tryOr(() => JSON.stringify(reason), undefined) ?? typeof reason;
}

// These checks compare `code` instead of using `instanceof`. node_modules may contain two copies of celeriac, so a
// task's Retry class need not be the same class as the worker's.

export function isRetry(thrown: unknown): thrown is Retry {
  return readSafely(thrown, 'code') === 'CELERIAC_RETRY';
}

export function isSuspension(thrown: unknown): thrown is Suspension {
  return isRetry(thrown) && 'waits' in thrown;
}

export function isIgnore(thrown: unknown): thrown is Ignore {
  return readSafely(thrown, 'code') === 'CELERIAC_IGNORE';
}

export function isReject(thrown: unknown): thrown is Reject {
  return readSafely(thrown, 'code') === 'CELERIAC_REJECT';
}

export function isPause(thrown: unknown): thrown is Pause {
  return readSafely(thrown, 'code') === 'CELERIAC_PAUSE';
}

export function isTaskPredicate(thrown: unknown): boolean {
  return isRetry(thrown) || isIgnore(thrown) || isReject(thrown) || isPause(thrown);
}

shareErrorClasses({ TaskPredicate, Retry, Ignore, Reject, Pause });
