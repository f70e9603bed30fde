/** Enforces time limits and memory limits for tasks in child processes and threads. */
import { SoftTimeLimitExceeded, TimeLimitExceeded } from '../../../errors.ts';
import { sentences, type Logger } from '../../../log.ts';
import type { Outcome } from '../../../tasks/outcome/outcome.ts';
import type { Clock } from '../../../util/async/clock.ts';
import type { Child } from './child.ts';
import { CAN_WATCH_MEMORY, MemoryWatch } from './memory-watch.ts';
import type { TimeLimits } from '../base/pool.ts';
import { outOfMemory, type Run } from './run.ts';
import { LimitTimers, timeLimitsOf, type LimitHandlers } from '../base/time-limits.ts';

export interface RunLimitsOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** True for processes. A thread can only measure itself (child/thread-memory.ts). */
  readonly canWatchMemory: boolean;
  readonly abort: (run: Run, error: Error) => void;
  /** Forcibly stops the run by killing its child. */
  readonly end: (run: Run, outcome: Outcome, error: Error) => void;
}

const NO_MEMORY_LIMIT =
  'resourceLimits.memory has no effect: pool prefork can watch memory on Linux only. Pool threads limits memory on every system';

export class RunLimits {
  readonly #options: RunLimitsOptions;
  readonly #memory: MemoryWatch;
  #hasWarned = false;

  constructor(options: RunLimitsOptions) {
    this.#options = options;
    this.#memory = new MemoryWatch(options.clock);
  }

  /** Starts the time limit timers and the memory monitoring for a run. */
  begin(run: Run, child: Child): void {
    const limits = timeLimitsOf(run.request);
    if (limits.hard !== null || limits.soft !== null) this.setTime(run, limits);
    const { memoryMebibytes } = run.request.type;
    if (memoryMebibytes === null || !this.#options.canWatchMemory) return;
    if (!CAN_WATCH_MEMORY) {
      if (!this.#hasWarned) this.#options.logger.warn(NO_MEMORY_LIMIT);
      this.#hasWarned = true;
      return;
    }
    run.endMemoryWatch = this.#memory.add({
      pid: child.pid,
      mebibytes: memoryMebibytes,
      exceeded: (used) => this.memoryExceeded(run, used),
    });
  }

  /**
   * Fails a run with MemoryError. Its child is killed at once, even if it is also running other tasks: while they
   * finished, it could use up the machine's memory.
   */
  memoryExceeded(run: Run, mebibytes: number): void {
    run.forcedOutcome ??= outOfMemory(run.request, `${Math.ceil(mebibytes)} MiB`);
    run.child?.kill('SIGKILL');
  }

  /**
   * Sets or replaces a run's time limits.
   *
   * @param elapsedMs - how long the task has already been running, if limits are added after its start.
   */
  setTime(run: Run, limits: TimeLimits, elapsedMs = 0): void {
    const { abort, clock, end, logger } = this.#options;
    const { request } = run;
    const handlers: LimitHandlers = {
      soft: (seconds) => {
        logger.warn(sentences.softTimeLimit(request.name, request.id, seconds), request.logFields);
        abort(run, new SoftTimeLimitExceeded());
      },
      hard: (seconds) => end(run, { kind: 'timeout', limitSeconds: seconds }, new TimeLimitExceeded(seconds)),
    };
    run.timers ??= new LimitTimers(clock, handlers, elapsedMs);
    run.timers.set(limits);
  }

  end(run: Run): void {
    run.timers?.clear();
    run.timers = undefined;
    run.endMemoryWatch?.();
  }
}
