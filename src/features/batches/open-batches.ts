/** Collects runs into batches, in one process or thread of a worker. */
import { markWaiting } from '../../tasks/context/abort-run.ts';
import { partsOf, type TaskContext } from '../../tasks/context/context.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { callBatch, type BatchTask, type Member } from './call.ts';

interface OpenBatch {
  readonly task: BatchTask;
  /** The members in the order of their arrival, each with the function that ends its wait. */
  readonly members: Map<Member, () => void>;
  readonly timer: NodeJS.Timeout;
}

export class OpenBatches {
  readonly #stopping: AbortSignal;
  readonly #open = new Map<string, OpenBatch>();

  constructor(stopping: AbortSignal) {
    this.#stopping = stopping;
    stopping.addEventListener('abort', () => {
      for (const id of this.#open.keys()) this.#close(id);
    });
  }

  /** Adds a member to the open batch of its task and key. */
  join(task: BatchTask, key: string, member: Member): void {
    const { signal } = member;
    const unmark = markWaiting(signal);
    if (signal.aborted) {
      member.reject(signal.reason);
      return;
    }
    const id = JSON.stringify([task.name, key]);
    const { members } = this.#open.get(id) ?? this.#begin(id, task);
    const leave = (): void => {
      members.delete(member);
      member.reject(signal.reason);
      if (members.size === 0) this.#close(id);
    };
    members.set(member, () => {
      unmark();
      signal.removeEventListener('abort', leave);
    });
    signal.addEventListener('abort', leave);
    if (members.size >= task.size) this.#close(id);
  }

  #begin(id: string, task: BatchTask): OpenBatch {
    const timer = setTimeout(() => this.#close(id), this.#stopping.aborted ? 0 : task.waitSeconds * 1000);
    const batch: OpenBatch = { task, members: new Map(), timer };
    this.#open.set(id, batch);
    return batch;
  }

  #close(id: string): void {
    const { task, members, timer } = this.#open.get(id) as OpenBatch;
    this.#open.delete(id);
    clearTimeout(timer);
    for (const endWait of members.values()) endWait();
    if (members.size > 0) void callBatch(task, [...members.keys()]);
  }
}

/**
 * The key under which a task's context has its `OpenBatches`. A task cannot call `openBatchesOf` itself, because
 * the worker may come from another installed copy of the package.
 */
export const OPEN_BATCHES = Symbol.for('celeriac.openBatches');

const byWorker = new WeakMap<AbortSignal, OpenBatches>();

/** Returns undefined for a run that no other could join: one without a worker, or an item of a `map`. */
export function openBatchesOf(context: TaskContext): OpenBatches | undefined {
  const { stopping } = partsOf(context).runtime;
  if (stopping === undefined || context.request.calledDirectly) return undefined;
  return byWorker.getOrInsertComputed(stopping, () => new OpenBatches(stopping));
}
