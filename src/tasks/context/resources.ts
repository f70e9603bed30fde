/**
 * Per-run resources whose cleanup depends on the outcome, such as a database transaction, a lock or a temporary
 * directory. A resource is opened on the first `await task.resource(database)`. Cleanup happens before the result is
 * stored, and a failed commit fails the task.
 *
 * - If the handler returns, the resources are committed in the order they were opened, then closed in reverse order.
 * - If it throws (including Retry, Ignore and Reject) or is terminated (revoke, hard time limit), they are rolled back
 *   in reverse order, then closed.
 */
import { IllegalStateError } from '../../errors.ts';
import { runOnBehalfOf } from './on-behalf.ts';

/** Defines a resource. A run opens each definition object at most once. `Task` is the type of the running task. */
export interface Resource<Handle, Task = unknown> {
  /** The name used in error messages. */
  readonly name?: string;
  /** Called when a run first asks for the resource. Returns the handle, such as a connection. */
  readonly open: (task: Task) => Handle | PromiseLike<Handle>;
  /** Called after the handler has returned a serializable result. */
  readonly commit?: (handle: Handle, task: Task) => unknown;
  /**
   * Lets the run store steps, items and checkpoints before the `commit`, which is otherwise an error. Set it only if a
   * rollback loses no finished work: the resource only reads, or commits by itself. @defaultValue false
   */
  readonly allowCheckpoints?: boolean;
  /** Called if the run did not succeed. `error` is the reason. */
  readonly rollback?: (handle: Handle, error: unknown, task: Task) => unknown;
  /** Always called last, after the commit or rollback. */
  readonly close?: (handle: Handle, task: Task) => unknown;
}

export interface OpenResource {
  readonly resource: Resource<unknown>;
  readonly handle: unknown;
  isCommitted: boolean;
}

/** Reports a failed rollback or close. Such an error does not change the run's outcome, but must be logged. */
export type ErrorReporter = (message: string, error: unknown) => void;

export class RunResources<Task> {
  readonly #task: Task;
  readonly #report: ErrorReporter;
  readonly #pending = new Map<object, Promise<unknown>>();
  readonly #opened: OpenResource[] = [];
  /** The commit or rollback that started first. A later call to either one has no effect. */
  #cleanup: Promise<void> | undefined;

  constructor(task: Task, report: ErrorReporter) {
    this.#task = task;
    this.#report = report;
  }

  /** Returns the resource's handle, opening it on the first call. If `open` fails, the next call tries again. */
  get<Handle>(resource: Resource<Handle, Task>): Promise<Handle> {
    const known = this.#pending.get(resource);
    if (known !== undefined) return known as Promise<Handle>;
    const opening = this.#open(resource as Resource<unknown>) as Promise<Handle>;
    this.#pending.set(resource, opening);
    opening.catch(() => this.#pending.delete(resource));
    return opening;
  }

  /** The open resources whose rollback could lose finished work. */
  get uncommitted(): readonly OpenResource[] {
    return this.#opened.filter(
      ({ resource, isCommitted }) =>
        resource.commit !== undefined && resource.allowCheckpoints !== true && !isCommitted,
    );
  }

  /** Commits all resources. If a commit fails, it rolls back the uncommitted ones and rejects with that error. */
  commit(): Promise<void> {
    this.#cleanup ??= this.#commitAll();
    return this.#cleanup;
  }

  /** Rolls back and closes all resources. Never rejects, because the run's outcome is already decided. */
  rollback(error: unknown): Promise<void> {
    this.#cleanup ??= this.#rollBackAndClose(error);
    // `#cleanup` may be an earlier `commit()` that failed. That commit has already rolled back and passed the error to
    // its own caller, so do not throw it again.
    return this.#cleanup.catch(() => undefined);
  }

  async #open(resource: Resource<unknown>): Promise<unknown> {
    const { name = 'a resource' } = resource;
    const tooLate = new IllegalStateError(`${name} cannot be opened: the run of the task has ended`);
    if (this.#cleanup !== undefined) throw tooLate;
    const handle = await resource.open(this.#task);
    this.#opened.push({ resource, handle, isCommitted: false });
    return handle;
  }

  async #commitAll(): Promise<void> {
    await this.#waitForPendingOpens();
    try {
      for (const opened of this.#opened) {
        await opened.resource.commit?.(opened.handle, this.#task);
        opened.isCommitted = true;
      }
    } catch (error) {
      await this.#rollBackAll(error);
      throw error;
    } finally {
      await this.#closeAll();
    }
  }

  async #rollBackAndClose(error: unknown): Promise<void> {
    await this.#waitForPendingOpens();
    await this.#rollBackAll(error);
    await this.#closeAll();
  }

  /** Waits for resources that are still opening because the handler did not await them. They must be closed too. */
  async #waitForPendingOpens(): Promise<void> {
    await Promise.allSettled(this.#pending.values());
  }

  async #rollBackAll(error: unknown): Promise<void> {
    for (const { resource, handle, isCommitted } of this.#opened.toReversed()) {
      if (isCommitted) continue;
      await this.#attempt('roll back', resource, () => resource.rollback?.(handle, error, this.#task));
    }
  }

  async #closeAll(): Promise<void> {
    for (const { resource, handle } of this.#opened.splice(0).reverse()) {
      await this.#attempt('close', resource, () => resource.close?.(handle, this.#task));
    }
  }

  async #attempt(what: string, { name = 'a resource' }: Resource<unknown>, work: () => unknown): Promise<void> {
    try {
      await runOnBehalfOf([this.#task], work);
    } catch (error) {
      this.#report(`could not ${what} ${name}`, error);
    }
  }
}

/** Defines a resource with inferred types: `const database = defineResource({ open: () => pool.connect(), ... })`. */
export function defineResource<Handle, Task = unknown>(resource: Resource<Handle, Task>): Resource<Handle, Task> {
  return resource;
}
