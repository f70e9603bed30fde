/**
 * The interface of the pools that execute task code. The worker receives and acknowledges messages and stores results;
 * a pool only runs accepted requests and returns their outcome. Counterpart: celery/concurrency/base.py BasePool,
 * 5.6.3.
 *
 * The methods are called in this order for each request. `run` is skipped if the request is rejected after `assign`.
 *
 *   assign -> run -> Outcome -> finish ... -> release
 */
import type { Ending, HookFailure } from '../../../tasks/hooks.ts';
import type { Outcome } from '../../../tasks/outcome/outcome.ts';
import type { Request } from '../../request/request.ts';

export interface Pool {
  /** The pool's name as accepted by the `-P` option, such as `async` or `solo`. */
  readonly name: string;
  /**
   * The target number of processes or threads. For pools that run tasks in the worker's own process, the number of
   * slots. Changed by `grow` and `shrink`.
   */
  readonly size: number;
  /** The target number of tasks that run at once. */
  readonly concurrency: number;
  /**
   * The number of slots that are usable right now, busy or free. Lower than `concurrency` while a dead process is being
   * replaced.
   */
  readonly capacity: number;
  /** True if each task runs alone in a process or thread, so that a crash can be attributed to that task. */
  readonly isolates: boolean;
  /**
   * Starts the pool. Rejects if it is unable to run tasks.
   *
   * @param changed - called when `concurrency` or `capacity` changes.
   */
  start(changed: () => void): Promise<void>;
  /** Reserves a slot for a request that is about to run. @returns the pid of the process that will run it. */
  assign(request: Request): number;
  /**
   * Returns a promise that resolves when the next handler may start without starving the event loop, or undefined if it
   * may start now.
   */
  turn?(hasPermit: boolean): Promise<unknown> | undefined;
  /** Runs an accepted request and returns its outcome. Never rejects, even if the task throws or crashes. */
  run(request: Request): Promise<Outcome>;
  /**
   * Runs the task's post-run hooks and signals after its outcome has been stored. Called only if the task has any.
   * Never rejects: an error from a hook is returned as a HookFailure.
   */
  finish(request: Request, ending: Ending): Promise<HookFailure | null>;
  /** Releases the pool's resources for a request that the worker is done with. Idempotent. */
  release(request: Request): void;
  /**
   * Asks a running task to stop by aborting its AbortSignal with `reason`. Returns false if the task is not running in
   * this pool.
   */
  abort(request: Request, reason: Error): boolean;
  /** Keeps a running task from starting steps and items. Resolves when none is running, but need not if the task ends first. */
  windDown(request: Request): Promise<void>;
  /**
   * Forcibly stops a running task by sending `signal` to its process. Its outcome becomes `revoked` with the reason
   * `terminated`. Returns false if the task runs in the worker's own process, where only its AbortSignal can stop it.
   * Counterpart: Celery's terminate_job.
   */
  terminate(request: Request, signal: NodeJS.Signals): boolean;
  /**
   * Sets new time limits for a running request, in seconds from its start (null for no limit). A limit that has already
   * elapsed triggers immediately.
   */
  setTimeLimits(request: Request, limits: TimeLimits): void;
  /** Adds `n` processes, threads or slots. @returns the new target size. */
  grow(n: number): number;
  /**
   * Removes `n` processes, threads or slots, letting running tasks finish.
   *
   * @returns the new target size.
   * @throws RangeError if none would be left.
   */
  shrink(n: number): number;
  /**
   * Replaces all processes or threads with new ones that reload the user's modules. Each old one finishes its tasks
   * first, so no task is lost. Resolves when the new ones are ready.
   *
   * @throws IllegalStateError if this pool runs tasks in the worker's own process.
   */
  restart(): Promise<void>;
  /** Returns the pool's part of the `inspect stats` reply, with Celery's field names. */
  info(): PoolInfo;
  /**
   * Stops all processes and threads, killing any tasks that are still running in them. Idempotent.
   *
   * @param signal - the signal that stopped the worker. Child processes run the app's handlers for it before they exit.
   */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

/** A task's time limits in seconds. Null means no limit. */
export interface TimeLimits {
  readonly hard: number | null;
  readonly soft: number | null;
}

/** Pool statistics for `inspect stats`. Must be JSON-serializable. */
export type PoolInfo = Readonly<Record<string, unknown>> & {
  readonly implementation: string;
  readonly 'max-concurrency': number;
};
