/**
 * Base class that tracks the tasks whose results are awaited, and each caller's timeout and abort signal. Subclasses
 * supply the task states: the Redis backend subscribes to them, and the other backends poll.
 */
import { BackendError, TimeoutError } from '../errors.ts';
import type { Logger } from '../log.ts';
import { READY_STATES } from '../protocol/states.ts';
import { setTimeout } from '../util/async/timers.ts';
import { checkedId } from './ids.ts';

export interface HasStatus {
  readonly status: string;
}

export interface WaitOptions<Meta extends HasStatus = HasStatus> {
  /** Timeout in milliseconds, after which the wait rejects with TimeoutError. @defaultValue no timeout */
  readonly timeoutMs?: number;
  /** Aborts the wait, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
  /** Called with each intermediate state of the task (STARTED, RETRY, PROGRESS ...). */
  readonly onUpdate?: (meta: Meta) => void;
}

interface Waiter<Meta> {
  readonly settle: (outcome: Meta | Error) => void;
  readonly onUpdate: ((meta: Meta) => void) | undefined;
}

/**
 * A task id and the pending `wait` or `watch` calls for it. Removed when the last of them ends; a later wait for the
 * same id gets a new object.
 */
export interface Awaited<Meta> {
  readonly id: string;
  readonly waiters: Set<Waiter<Meta>>;
}

export abstract class AwaitedResults<Meta extends HasStatus> {
  readonly #logger: Logger;
  readonly #awaited = new Map<string, Awaited<Meta>>();
  #closed = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Number of task ids that are being awaited. */
  get size(): number {
    return this.#awaited.size;
  }

  /**
   * Resolves with the task's result meta once the task is in a ready state, which may already be the case. Rejects with
   * TimeoutError, with the signal's reason, with DecodeError if the stored value is invalid, or with BackendError if
   * the backend stays unreachable or is closed.
   */
  wait(id: string, options: WaitOptions<Meta> = {}): Promise<Meta> {
    const { timeoutMs, signal, onUpdate } = options;
    return new Promise<Meta>((resolve, reject) => {
      // Fail on an invalid id, a closed backend or an aborted signal before any timer or listener is set up.
      checkedId(id, 'task');
      if (this.#closed) throw new BackendError(`can't wait for task ${id}: the result backend is closed`);
      if (signal?.aborted === true) throw reasonOf(signal);

      let timer: NodeJS.Timeout | undefined;
      const abort = (): void => this.#rejectWaiter(id, waiter, reasonOf(signal));
      const waiter: Waiter<Meta> = {
        onUpdate,
        settle: (outcome) => {
          clearTimeout(timer);
          signal?.removeEventListener('abort', abort);
          if (outcome instanceof Error) reject(outcome);
          else resolve(outcome);
        },
      };
      if (timeoutMs !== undefined) {
        timer = setTimeout(() => {
          const outage = this.isDisconnected()
            ? ': there is no connection to the result backend, so it may have finished'
            : '';
          const error = new TimeoutError(`task ${id} was not ready after ${timeoutMs / 1000} s${outage}`);
          this.#rejectWaiter(id, waiter, error);
        }, timeoutMs);
      }
      signal?.addEventListener('abort', abort, { once: true });
      this.#addWaiter(id, waiter);
    });
  }

  /**
   * Calls `onReady` for each of the tasks when it finishes. Results that cannot be read are skipped. Returns a function
   * that stops watching.
   */
  watch(ids: readonly string[], onReady: (meta: Meta) => void): () => void {
    if (this.#closed) return () => undefined;
    const waiter: Waiter<Meta> = {
      onUpdate: undefined,
      settle: (outcome) => {
        if (!(outcome instanceof Error)) onReady(outcome);
      },
    };
    for (const id of ids) this.#addWaiter(id, waiter);
    return () => {
      for (const id of ids) this.#removeWaiter(id, waiter);
    };
  }

  /** Called when the first caller starts waiting for a task. */
  protected abstract onAwaited(awaited: Awaited<Meta>): void;

  /** Called when a task has finished, or the last caller has stopped waiting for it. */
  protected abstract onDropped(awaited: Awaited<Meta>): void;

  /** Returns true if a result that is stored now would not be seen. */
  protected abstract isDisconnected(): boolean;

  protected find(id: string): Awaited<Meta> | undefined {
    return this.#awaited.get(id);
  }

  protected isAwaited(awaited: Awaited<Meta>): boolean {
    return this.#awaited.get(awaited.id) === awaited;
  }

  /**
   * True once the backend is closed. A method rather than a field, because after `if (this.closed) return` TypeScript
   * would assume that a field is still false, even after an `await`.
   */
  protected isClosed(): boolean {
    return this.#closed;
  }

  /** Rejects all pending waits and all future ones. */
  protected rejectAllWaits(): void {
    this.#closed = true;
    const reason = new BackendError('the result backend was closed while a result was awaited');
    this.reject([...this.#awaited.values()], reason);
  }

  /** Passes a task state to the waiters. A ready state resolves their waits; any other state goes to `onUpdate`. */
  protected report(awaited: Awaited<Meta>, meta: Meta): void {
    if (READY_STATES.has(meta.status)) {
      this.finish(awaited, meta);
      return;
    }
    for (const { onUpdate } of awaited.waiters) {
      try {
        onUpdate?.(meta);
      } catch (error) {
        this.#logger.error(`the update listener of task ${awaited.id} failed`, { error });
      }
    }
  }

  protected reject(tasks: readonly Awaited<Meta>[], reason: Error): void {
    for (const awaited of tasks) if (this.isAwaited(awaited)) this.finish(awaited, reason);
  }

  protected finish(awaited: Awaited<Meta>, outcome: Meta | Error): void {
    this.#drop(awaited);
    for (const waiter of awaited.waiters) waiter.settle(outcome);
  }

  #addWaiter(id: string, waiter: Waiter<Meta>): void {
    const known = this.#awaited.get(id);
    if (known !== undefined) {
      known.waiters.add(waiter);
      return;
    }
    const awaited: Awaited<Meta> = { id, waiters: new Set([waiter]) };
    this.#awaited.set(id, awaited);
    this.onAwaited(awaited);
  }

  #rejectWaiter(id: string, waiter: Waiter<Meta>, reason: Error): void {
    this.#removeWaiter(id, waiter);
    waiter.settle(reason);
  }

  #removeWaiter(id: string, waiter: Waiter<Meta>): void {
    const awaited = this.#awaited.get(id);
    if (awaited?.waiters.delete(waiter) === true && awaited.waiters.size === 0) this.#drop(awaited);
  }

  #drop(awaited: Awaited<Meta>): void {
    this.#awaited.delete(awaited.id);
    this.onDropped(awaited);
  }
}

function reasonOf(signal: AbortSignal | undefined): Error {
  const reason: unknown = signal?.reason;
  return reason instanceof Error
    ? reason
    : new BackendError(`the wait was aborted: ${String(reason)}`, { cause: reason });
}
