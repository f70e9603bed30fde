/**
 * Logs a warning that names the task that blocked the shared event loop, and recommends another pool. The synchronous
 * start of each handler is timed exactly. For a block after a handler's first await, the warning can only list the
 * tasks that were running.
 */
import type { Logger } from '../../../log.ts';
import type { Clock } from '../../../util/async/clock.ts';
import type { Request } from '../../request/request.ts';
import { sharedInterval } from '../../../util/async/shared-interval.ts';

const BLOCKED_MS = 1000;
const TICK_MS = 500;
/** Minimum time between two warnings about the same task name. */
const WARNING_INTERVAL_MS = 60_000;
const MAX_NAMES = 5;

export interface LoopWatchOptions {
  readonly logger: Logger;
  readonly clock: Clock;
  /** Returns the requests that are currently running. */
  readonly running: () => Iterable<Request>;
}

export class LoopWatch {
  readonly #options: LoopWatchOptions;
  readonly #warnedAt = new Map<string, number>();
  #tickedAt = 0;
  /** The event loop's cumulative idle time at the previous tick. */
  #idleMs = 0;
  /** Late ticks before this time are not reported, because the block that delayed them has already been logged. */
  #reportedUntil = -Infinity;
  #stopTicks: (() => void) | undefined;

  constructor(options: LoopWatchOptions) {
    this.#options = options;
  }

  start(): void {
    this.#tickedAt = this.#options.clock.now();
    this.#idleMs = performance.eventLoopUtilization().idle;
    this.#stopTicks = sharedInterval(() => this.tick(), TICK_MS);
  }

  stop(): void {
    this.#stopTicks?.();
  }

  /**
   * Called when a handler reaches its first await or returns. Logs a warning if it blocked the event loop for too long
   * after `since`.
   */
  stepped(request: Request, since: number): void {
    const now = this.#options.clock.now();
    if (now - since < BLOCKED_MS) return;
    this.#reportedUntil = now + TICK_MS;
    this.#warn([request], now - since);
  }

  tick(): void {
    const now = this.#options.clock.now();
    const late = now - this.#tickedAt - TICK_MS;
    this.#tickedAt = now;
    const { idle } = performance.eventLoopUtilization();
    const idleMs = idle - this.#idleMs;
    this.#idleMs = idle;
    if (late < BLOCKED_MS || now < this.#reportedUntil) return;
    // The timer fired late. A task that blocks the event loop keeps it busy, so if the loop was idle for most of the
    // delay, no task is to blame: the whole process was suspended.
    if (idleMs > late / 2) {
      this.#options.logger.warn(
        `This process was suspended for ${(late / 1000).toFixed(1)}s: its container or machine was paused, or had no CPU for it`,
      );
      return;
    }
    this.#warn([...this.#options.running()], late);
  }

  #warn(suspects: readonly Request[], blockedMs: number): void {
    const { logger, clock } = this.#options;
    const names = [...new Set(suspects.map(({ name }) => name))];
    const now = clock.now();
    const fresh = names.filter((name) => now - (this.#warnedAt.get(name) ?? -Infinity) >= WARNING_INTERVAL_MS);
    if (names.length > 0 && fresh.length === 0) return;
    for (const name of fresh) this.#warnedAt.set(name, now);
    const [only] = suspects;
    const by =
      only === undefined
        ? 'while no task was running'
        : suspects.length === 1
          ? `by task ${only.name}[${only.id}]`
          : `by one of the tasks that were running: ${names.slice(0, MAX_NAMES).join(', ')}${names.length > MAX_NAMES ? ' ...' : ''}`;
    logger.warn(
      `The event loop was blocked for ${(blockedMs / 1000).toFixed(1)}s ${by}; all other tasks waited. ` +
        'Run CPU-bound tasks in a worker with --pool prefork (or threads)',
    );
  }
}
