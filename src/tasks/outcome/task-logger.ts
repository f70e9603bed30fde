/**
 * A task's logger. Every line includes `task_id`, `task_name` and `correlation_id`. `message` is a string or an error.
 * `fields` is an object of named values or an error, as in `task.logger.error('no payment', error)`.
 */
import type { TaskRequest } from './request.ts';
/**
 * The type of `task.logger`, which writes to the worker's log, and of `task.log`, which also writes to the job's log.
 */
export interface TaskLogger {
  /** Logs details that help to find a fault. */
  debug(this: void, message: unknown, fields?: unknown): void;
  /** Logs a normal event. */
  info(this: void, message: unknown, fields?: unknown): void;
  /** Logs something unexpected that does not stop the work. */
  warn(this: void, message: unknown, fields?: unknown): void;
  /** Logs a failure of one operation. */
  error(this: void, message: unknown, fields?: unknown): void;
}

/**
 * Returns the fields that are added to every log line of a task.
 *
 * @param trace - headers that may contain the task's trace id.
 */
export function taskLogFields(
  { id, task, correlationId }: Pick<TaskRequest, 'id' | 'task' | 'correlationId'>,
  trace: Readonly<Record<string, unknown>>,
): Readonly<Record<string, unknown>> {
  const fields = { task_id: id, task_name: task, correlation_id: correlationId ?? id };
  const traceId = traceIdOf(trace);
  return traceId === undefined ? fields : { ...fields, trace_id: traceId };
}

const TRACE_HEADERS = [
  ['traceparent', /^[\da-f]{2}-([\da-f]{32})-/u],
  ['sentry-trace', /^([\da-f]{32})-/u],
] as const;

/** Returns the trace id from W3C Trace Context or Sentry headers, or undefined if there is none. */
function traceIdOf(headers: Readonly<Record<string, unknown>>): string | undefined {
  for (const [name, format] of TRACE_HEADERS) {
    const value = headers[name];
    const id = typeof value === 'string' ? format.exec(value)?.[1] : undefined;
    if (id !== undefined) return id;
  }
  return undefined;
}
