/** A task that asks for another run. Counterpart: Task.retry of celery/app/task.py, 5.6.3; what comes of it: retry.ts. */
import { MaxRetriesExceededError } from '../../errors.ts';
import { pyRepr, Tuple } from '../../protocol/values/python-repr.ts';
import { Retry, type RetryMessageOptions } from '../outcome/predicates.ts';
import { type TaskRequest } from '../outcome/request.ts';

export interface RetryOptions extends RetryMessageOptions {
  /** What went wrong: stored with state RETRY, and thrown in its place when no retry is left. */
  readonly exc?: unknown;
  /** Seconds until the next attempt. @defaultValue the task's defaultRetryDelay */
  readonly countdown?: number | null;
  /** The moment of the next attempt, instead of a countdown. A text is ISO 8601 and sent as it is. */
  readonly eta?: Date | string | null;
  /** Retries before giving up, for this call. Null: the task's own. @defaultValue the task's maxRetries */
  readonly maxRetries?: number | null;
  /** New arguments for the next attempt. @defaultValue the request's */
  readonly args?: readonly unknown[];
  readonly kwargs?: Readonly<Record<string, unknown>>;
  /** False: return the Retry instead of throwing it. @defaultValue true */
  readonly throw?: boolean;
}

/** See `retry` of the running task. */
export function askForRetry(
  taskName: string,
  own: { readonly maxRetries: number | null; readonly defaultRetryDelay: number },
  request: TaskRequest,
  options: RetryOptions,
): Retry {
  const { exc, countdown, eta, maxRetries, args, kwargs, throw: throws = true, ...message } = options;
  checkDelay(taskName, countdown, eta);
  const hasCause = exc !== undefined && exc !== null;
  const retries = request.retries + 1;
  const most = maxRetries ?? own.maxRetries;
  if (most !== null && retries > most && !request.calledDirectly) {
    if (hasCause) throw exc; // oxlint-disable-line typescript/only-throw-error -- what the task threw
    const shownArgs = pyRepr(new Tuple(args ?? request.args));
    const shownKwargs = pyRepr(kwargs ?? request.kwargs);
    throw new MaxRetriesExceededError(`Can't retry ${taskName}[${request.id}] args:${shownArgs} kwargs:${shownKwargs}`);
  }
  const etaText = eta instanceof Date ? eta.toISOString() : (eta ?? null);
  const countdownSeconds = etaText === null ? (countdown ?? own.defaultRetryDelay) : null;
  const retry = new Retry(
    { retries, countdownSeconds, eta: etaText, args: args ?? null, kwargs: kwargs ?? null, options: message },
    etaText === null ? `in ${countdownSeconds ?? 0}s` : `at ${etaText}`,
    exc,
    hasCause ? pyRepr(exc) : null,
  );
  if (request.calledDirectly && hasCause) throw exc; // oxlint-disable-line typescript/only-throw-error -- as above
  if (throws || request.calledDirectly) throw retry;
  return retry;
}

function checkDelay(taskName: string, countdown: unknown, eta: unknown): void {
  if (countdown !== undefined && countdown !== null && !(typeof countdown === 'number' && Number.isFinite(countdown))) {
    throw new TypeError(`task "${taskName}": retry's countdown must be a number of seconds`);
  }
  const isMoment = eta instanceof Date ? !Number.isNaN(eta.getTime()) : typeof eta === 'string' && eta !== '';
  if (eta !== undefined && eta !== null && !isMoment) {
    throw new TypeError(`task "${taskName}": retry's eta must be a Date or an ISO 8601 text`);
  }
}
