/** The base class of class-based handlers. Counterpart: celery/app/task.py Task with `base=`, 5.6.3. */
import { type Checkpoint } from '../features/jobs/run/journal/checkpoint.ts';
import { type RetryOptions, type TaskLogger } from '../tasks/context/context.ts';
import { OWN_RUN, runOf } from '../tasks/context/run-view.ts';
import type { TaskContext } from './context.ts';
import { type Retry } from '../tasks/outcome/predicates.ts';
import { type TaskRequest } from '../tasks/outcome/request.ts';
import { type Resource } from '../tasks/context/resources.ts';

/**
 * Base class for handlers that provides `this.request`, `this.retry()` and so on, like `self` in a bound Python task.
 * These members belong to the run, and work in `run`, in hooks, and in any code that those call.
 */
export abstract class TaskHandler<App = unknown> {
  static {
    // Not a declared member, which would become part of the public class.
    Object.defineProperty(this.prototype, OWN_RUN, { value: undefined });
  }

  /** The task's code. It receives the call's arguments, and its return value is the result. */
  abstract run(...args: never[]): unknown;

  /** The running task. @throws IllegalStateError outside of a run. */
  get task(): TaskContext<App> {
    return runOf(this) as TaskContext<App>;
  }

  /** The id, arguments, retry count and headers of the call that is running. */
  get request(): TaskRequest {
    return this.task.request;
  }

  /** The name under which the task is registered. */
  get name(): string {
    return this.task.name;
  }

  /** The app in which the task is registered. */
  get app(): App {
    return this.task.app;
  }

  /** Aborted when the task should stop: at the soft time limit, on a revoke with `terminate`, or on a cold shutdown. */
  get signal(): AbortSignal {
    return this.task.signal;
  }

  /** Writes to the worker's log, with the task's name and id. For the log of a job, use `log`. */
  get logger(): TaskLogger {
    return this.task.logger;
  }

  /** Data that the task saves for its next run, or for the job that resumes it. */
  get checkpoint(): Checkpoint {
    return this.task.checkpoint;
  }

  /** `throw this.retry({ countdown: 5 })`; see {@link TaskContext.retry}. */
  retry(options?: RetryOptions): Retry {
    // oxlint-disable-next-line prefer-rest-params -- a rest parameter would make the compiler accept surplus arguments
    const given: unknown[] = [options, arguments[1]];
    return this.task.retry(...(given as [RetryOptions?]));
  }

  /** Stores a custom state, which clients see until the next state is stored. */
  updateState(update: Parameters<TaskContext['updateState']>[0]): Promise<void> {
    return this.task.updateState(update);
  }

  /** Stores the PROGRESS state, with `current` of `total` units of work completed. */
  progress(...progress: Parameters<TaskContext['progress']>): Promise<void> {
    return this.task.progress(...progress);
  }

  /** Returns this run's handle for a resource, and opens the resource on the first call. */
  resource<Handle>(resource: Resource<Handle, TaskContext<App>>): Promise<Handle> {
    return this.task.resource(resource);
  }

  /** Sends a custom event, such as `task-imported`, with the task's id and the given fields. */
  sendEvent(...event: Parameters<TaskContext['sendEvent']>): Promise<void> {
    return this.task.sendEvent(...event);
  }
}
