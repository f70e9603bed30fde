/**
 * celeriac's error classes. Each has a fixed `code`, and they are grouped by who has to act on them. Errors that Python
 * may read (such as TaskRevokedError and TimeLimitExceeded) have Celery's class name and module in `excType` and
 * `excModule`.
 */

/**
 * Symbol under which each built-in error class stores its name, so that `instanceof` works across copies of celeriac in
 * one process.
 */
const SHARED_NAME = Symbol.for('celeriac.errorClass');

/** The base class of celeriac's errors. Each has a stable `code`. */
export class CeleriacError extends Error {
  /** A stable error code, documented in docs/reference/errors.md. Match on this instead of the message. */
  readonly code: string;
  constructor(code: string, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
    this.name = new.target.name;
  }

  /**
   * Makes `instanceof` also match errors from another installed copy of celeriac, as when a globally installed worker
   * runs tasks that import a local copy.
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
    // Only celeriac's own error classes have a `SHARED_NAME` to compare. For a user-defined subclass, the prototype
    // check above is final.
    const name = sharedNameOf(this);
    if (name === undefined || !(value instanceof Error)) return false;
    for (let at: unknown = Object.getPrototypeOf(value); at !== null; at = Object.getPrototypeOf(at)) {
      if (sharedNameOf((at as object).constructor) === name) return true;
    }
    return false;
  }
}

function sharedNameOf(errorClass: unknown): unknown {
  if (typeof errorClass !== 'function' || !Object.hasOwn(errorClass, SHARED_NAME)) return undefined;
  return Reflect.get(errorClass, SHARED_NAME);
}

/** Sets each class's `name` to its key. A minifier renames classes, but not keys. */
export function keepClassNames(classes: Readonly<Record<string, unknown>>): void {
  for (const [name, each] of Object.entries(classes)) Object.defineProperty(each, 'name', { value: name });
}

/** Makes `instanceof` work for these classes across copies of celeriac, and keeps their names in minified code. */
export function shareErrorClasses(classes: Readonly<Record<string, unknown>>): void {
  keepClassNames(classes);
  for (const [name, errorClass] of Object.entries(classes)) {
    Object.defineProperty(errorClass, SHARED_NAME, { value: name });
  }
}

/** A setting is unknown, has the wrong type or is out of range. Fix the configuration and restart. */
export class ConfigError extends CeleriacError {
  constructor(message: string, options?: { cause?: unknown }) {
    super('CELERIAC_CONFIG', message, options);
  }
}

/** Received data is malformed: invalid JSON, base64, compression or message envelope. */
export class DecodeError extends CeleriacError {
  constructor(message: string, options?: { cause?: unknown }) {
    super('CELERIAC_DECODE', message, options);
  }
}

/** A value cannot be serialized. A worker stores this error as kombu.exceptions.EncodeError. */
export class EncodeError extends CeleriacError {
  static readonly excType = 'EncodeError';
  static readonly excModule = 'kombu.exceptions';
  constructor(message: string, options?: { cause?: unknown }) {
    super('CELERIAC_ENCODE', message, options);
  }
}

/** A message's content type is not listed in the `accept_content` setting. */
export class ContentDisallowedError extends CeleriacError {
  constructor(message: string) {
    super('CELERIAC_CONTENT_DISALLOWED', message);
  }
}

/**
 * A message has a valid envelope but is not a valid task, for example because its body, ETA or time limit is malformed.
 */
export class InvalidTaskError extends CeleriacError {
  constructor(message: string, options?: { cause?: unknown }) {
    super('CELERIAC_INVALID_TASK', message, options);
  }
}

/**
 * A signature is invalid: it has no task name, has a field of the wrong type, or is nested too deeply. Also thrown if
 * it cannot be used as asked, as with a signature without an app, a chord without a body, a chunk size below 1, a cycle
 * of results, or a canvas as a periodic task.
 */
export class InvalidSignatureError extends CeleriacError {
  static readonly excType = 'InvalidSignatureError';
  static readonly excModule = 'celeriac.errors';
  constructor(message: string) {
    super('CELERIAC_INVALID_SIGNATURE', message);
  }
}

/**
 * No task with this name is registered in the app. Celery: celery.exceptions.NotRegistered, with the name as its only
 * argument.
 */
export class NotRegisteredError extends CeleriacError {
  static readonly excType = 'NotRegistered';
  static readonly excModule = 'celery.exceptions';
  /** The arguments of the exception that Python callers get: the task's name. */
  readonly excArgs: readonly unknown[];
  /** @param nearest - similar registered names, suggested in the message. */
  constructor(taskName: string, nearest: readonly string[] = []) {
    const hint = nearest.length === 0 ? '' : ` (did you mean ${nearest.map((name) => `"${name}"`).join(' or ')}?)`;
    super('CELERIAC_NOT_REGISTERED', `task "${taskName}" is not registered${hint}`);
    this.excArgs = [taskName];
  }
}

/** Redis is unreachable or rejected the connection. Callers should retry with backoff. */
export class BrokerConnectionError extends CeleriacError {
  constructor(message: string, options?: { cause?: unknown }) {
    super('CELERIAC_BROKER_CONNECTION', message, options);
  }
}

/** The result backend failed or returned an invalid result. */
export class BackendError extends CeleriacError {
  constructor(message: string, options?: { cause?: unknown }) {
    super('CELERIAC_BACKEND', message, options);
  }
}

/** A wait such as `get({ timeout })` timed out. Celery: celery.exceptions.TimeoutError. */
export class TimeoutError extends CeleriacError {
  constructor(message: string) {
    super('CELERIAC_TIMEOUT', message);
  }
}

/** `collect()` reached a task that has not finished. Celery: celery.exceptions.IncompleteStream. */
export class IncompleteStreamError extends CeleriacError {
  constructor(taskId: string) {
    super(
      'CELERIAC_INCOMPLETE_STREAM',
      `task ${taskId} has not finished; use the intermediate option to include unfinished tasks`,
    );
  }
}

/** The task was revoked, expired or terminated. The error's message gives the reason. */
export class TaskRevokedError extends CeleriacError {
  static readonly excType = 'TaskRevokedError';
  static readonly excModule = 'celery.exceptions';
  /** The arguments of the exception that Python callers get: the reason. */
  readonly excArgs: readonly unknown[];
  constructor(reason: string) {
    super('CELERIAC_TASK_REVOKED', reason);
    this.excArgs = [reason];
  }
}

/**
 * An operation is not valid in the current state, such as acknowledging or starting twice. Indicates misuse or a bug in
 * celeriac.
 */
export class IllegalStateError extends CeleriacError {
  constructor(message: string) {
    super('CELERIAC_ILLEGAL_STATE', message);
  }
}

/** Redis returned an error reply. `reply` is its first word, such as WRONGTYPE, NOSCRIPT, NOPERM, OOM or READONLY. */
export class RedisReplyError extends CeleriacError {
  readonly reply: string;
  constructor(reply: string, message: string, options?: { cause?: unknown }) {
    super('CELERIAC_REDIS_REPLY', message, options);
    this.reply = reply;
  }
}

/** A task's arguments failed schema validation, so the handler was not called. */
export class ValidationError extends CeleriacError {
  static readonly excType = 'ValidationError';
  static readonly excModule = 'celeriac.errors';
  /** The arguments of the exception that Python callers get: the message. */
  readonly excArgs: readonly unknown[];
  /**
   * The validation issues. `path` is a dot-separated list of keys and indexes, or empty if the issue concerns all
   * arguments.
   */
  readonly issues: readonly { readonly path: string; readonly message: string }[];
  constructor(message: string, issues: readonly { readonly path: string; readonly message: string }[]) {
    super('CELERIAC_VALIDATION', message);
    this.excArgs = [message];
    this.issues = issues;
  }
}

/** A task requested a retry after using up `maxRetries`. Celery: celery.exceptions.MaxRetriesExceededError. */
export class MaxRetriesExceededError extends CeleriacError {
  static readonly excType = 'MaxRetriesExceededError';
  static readonly excModule = 'celery.exceptions';
  /** The arguments of the exception that Python callers get: the message. */
  readonly excArgs: readonly unknown[];
  constructor(message: string) {
    super('CELERIAC_MAX_RETRIES_EXCEEDED', message);
    this.excArgs = [message];
  }
}

/**
 * The soft time limit was exceeded. `task.signal` is aborted with this error. A task that catches it can still succeed.
 */
export class SoftTimeLimitExceeded extends CeleriacError {
  static readonly excType = 'SoftTimeLimitExceeded';
  static readonly excModule = 'billiard.exceptions';
  /** The arguments of the exception that Python callers get: none. */
  readonly excArgs: readonly unknown[] = [];
  constructor(message = 'the soft time limit has passed') {
    super('CELERIAC_SOFT_TIME_LIMIT', message);
  }
}

/**
 * The hard time limit was exceeded. The task has failed, even if its handler is still running. `excArgs` contains the
 * limit.
 */
export class TimeLimitExceeded extends CeleriacError {
  static readonly excType = 'TimeLimitExceeded';
  static readonly excModule = 'billiard.exceptions';
  /** The arguments of the exception that Python callers get: the limit in seconds. */
  readonly excArgs: readonly unknown[];
  constructor(seconds: number) {
    super('CELERIAC_TIME_LIMIT', `the hard time limit of ${seconds} s has passed`);
    this.excArgs = [seconds];
  }
}

/**
 * The worker is shutting down without waiting for its tasks. The `task.signal` of each running task is aborted with
 * this error.
 */
export class WorkerShutdownError extends CeleriacError {
  constructor(message = 'the worker shuts down') {
    super('CELERIAC_WORKER_SHUTDOWN', message);
  }
}

/** No job with this id is stored. It never existed, or it has expired or been deleted. */
export class JobNotFoundError extends CeleriacError {
  /** After an action on a task of a chain or chord that has not been sent, the id of the earlier task that holds it up. */
  readonly blockedBy: string | null;
  constructor(id: string, blocker?: { readonly taskId?: string; readonly explanation: string }) {
    super(
      'CELERIAC_JOB_NOT_FOUND',
      `there is no job ${JSON.stringify(id)}${blocker ? `. ${blocker.explanation}` : ''}`,
    );
    this.blockedBy = blocker?.taskId ?? null;
  }
}

/** The requested operation is not allowed in the job's current status. */
export class JobConflictError extends CeleriacError {
  /** The job's current status. */
  readonly status: string;
  /** The steps that a refused resume would repeat. It goes ahead once its option `repeat` names them all. */
  readonly handledSteps: readonly HandledStep[];
  /** After an action on a task that has only inherited a failure, the id of the earlier task that has failed. */
  readonly blockedBy: string | null;
  constructor(message: string, status: string, handledSteps: readonly HandledStep[] = [], blockedBy?: string) {
    super('CELERIAC_JOB_CONFLICT', message);
    this.status = status;
    this.handledSteps = handledSteps;
    this.blockedBy = blockedBy ?? null;
  }
}

/** A failed step from which its job has moved on, for example to a refund. */
export interface HandledStep {
  /** The name of the failed step, which a resume would run again. */
  readonly step: string;
  /** The name of a step that started after the failure. */
  readonly followedBy: string;
}

/** The job manager received invalid input. */
export class InputError extends CeleriacError {
  /** The validation issues, in the same format as in {@link ValidationError}. */
  readonly issues: readonly { readonly path: string; readonly message: string }[];
  constructor(message: string, issues: readonly { readonly path: string; readonly message: string }[] = []) {
    super('CELERIAC_INPUT', message);
    this.issues = issues;
  }
}

/** The request has no credentials, or its credentials are invalid. */
export class UnauthenticatedError extends CeleriacError {
  constructor(message: string, options?: { cause?: unknown }) {
    super('CELERIAC_UNAUTHENTICATED', message, options);
  }
}

/** The caller does not have permission for this operation. */
export class ForbiddenError extends CeleriacError {
  constructor(message: string) {
    super('CELERIAC_FORBIDDEN', message);
  }
}

/** A circuit breaker is open after too many consecutive failures, so calls fail immediately for a while. */
export class CircuitOpenError extends CeleriacError {
  static readonly excType = 'CircuitOpenError';
  static readonly excModule = 'celeriac.errors';
  constructor(name: string, options?: { cause?: unknown }) {
    super('CELERIAC_CIRCUIT_OPEN', `the circuit breaker "${name}" is open`, options);
  }
}

export const ERROR_CLASSES: Readonly<Record<string, { readonly prototype: CeleriacError }>> = {
  CeleriacError,
  ConfigError,
  DecodeError,
  EncodeError,
  ContentDisallowedError,
  InvalidTaskError,
  InvalidSignatureError,
  NotRegisteredError,
  BrokerConnectionError,
  BackendError,
  TimeoutError,
  IncompleteStreamError,
  TaskRevokedError,
  IllegalStateError,
  RedisReplyError,
  ValidationError,
  MaxRetriesExceededError,
  SoftTimeLimitExceeded,
  TimeLimitExceeded,
  WorkerShutdownError,
  JobNotFoundError,
  JobConflictError,
  InputError,
  UnauthenticatedError,
  ForbiddenError,
  CircuitOpenError,
};
shareErrorClasses(ERROR_CLASSES);
