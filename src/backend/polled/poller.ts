/**
 * Waits for results by polling, for backends without pub/sub. Each task is read immediately and then with a growing
 * interval, up to Celery's 500 ms. Tasks that are due at the same time share one read.
 * Counterpart: SyncBackendMixin.wait_for of celery/backends/base.py, 5.7.0.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Logger } from '../../log.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { PENDING } from '../../protocol/states.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { AwaitedResults, type Awaited } from '../awaited-results.ts';
import { isBackendOutage } from '../retry.ts';

const INITIAL_PAUSE_MS = 10;
const MAX_PAUSE_MS = 500;

interface Poll {
  readonly awaited: Awaited<TaskMeta>;
  dueAt: number;
  pauseMs: number;
  last: TaskMeta | null;
}

type FetchMany = (ids: readonly string[]) => Promise<readonly (TaskMeta | Error)[]>;

export class Poller extends AwaitedResults<TaskMeta> {
  readonly #fetchMany: FetchMany;
  readonly #polls = new Map<Awaited<TaskMeta>, Poll>();
  #timer: NodeJS.Timeout | undefined;
  #timerAt = Infinity;
  #isReading = false;
  #isFailing = false;

  constructor(fetchMany: FetchMany, logger: Logger) {
    super(logger);
    this.#fetchMany = fetchMany;
  }

  /** Rejects all pending waits. Idempotent. */
  close(): void {
    this.rejectAllWaits();
  }

  protected override onAwaited(awaited: Awaited<TaskMeta>): void {
    this.#polls.set(awaited, { awaited, dueAt: 0, pauseMs: INITIAL_PAUSE_MS, last: null });
    this.#wakeAt(0);
  }

  protected override onDropped(awaited: Awaited<TaskMeta>): void {
    this.#polls.delete(awaited);
    if (this.#polls.size > 0) return;
    clearTimeout(this.#timer);
    this.#timerAt = Infinity;
  }

  protected override isDisconnected(): boolean {
    return this.#isFailing;
  }

  #wakeAt(time: number): void {
    if (this.#isReading || time >= this.#timerAt) return;
    clearTimeout(this.#timer);
    this.#timerAt = time;
    this.#timer = setTimeout(() => void this.#readDue(), Math.max(0, time - performance.now()));
  }

  /** Reads the states of all tasks that are due for a poll. Never rejects; errors are passed to the waiters. */
  async #readDue(): Promise<void> {
    this.#timerAt = Infinity;
    this.#isReading = true;
    // Also read tasks whose next poll is less than a quarter of their polling interval away, so that they share this
    // query instead of causing another one moments later.
    const now = performance.now();
    const due = [...this.#polls.values()].filter(({ dueAt, pauseMs }) => dueAt <= now + pauseMs / 4);
    try {
      const metas = await this.#fetchMany(due.map(({ awaited }) => awaited.id));
      this.#isFailing = false;
      due.forEach((poll, at) => this.#handleRead(poll, metas[at] as TaskMeta | Error));
    } catch (error) {
      this.#isFailing = isBackendOutage(error);
      // The backend could not be read. If a task was read successfully before, reuse its last state (`poll.last`) and
      // keep polling, so that the caller's wait survives the outage, as it would on the Redis backend. If this was the
      // task's first read, reject the wait with the error.
      for (const poll of due) this.#handleRead(poll, poll.last ?? (error as Error));
    }
    this.#isReading = false;
    let next = Infinity;
    for (const { dueAt } of this.#polls.values()) next = Math.min(next, dueAt);
    this.#wakeAt(next);
  }

  #handleRead(poll: Poll, meta: TaskMeta | Error): void {
    const { awaited, last } = poll;
    if (!this.isAwaited(awaited)) return;
    if (meta instanceof Error) {
      this.finish(awaited, meta);
      return;
    }
    poll.last = meta;
    poll.dueAt = performance.now() + poll.pauseMs;
    poll.pauseMs = Math.min(poll.pauseMs * 1.5, MAX_PAUSE_MS);
    if (meta.status !== PENDING && !isDeepStrictEqual(meta, last)) this.report(awaited, meta);
  }
}
