/**
 * Applies a task's hard time limit to the hooks and signal handlers that run after the task, so that a hanging hook
 * cannot block a slot or a shutdown. Counterpart: the timeout of billiard's pool, 5.6.3, which kills the process that
 * runs them.
 *
 * Differs from Celery: the timer restarts for the hooks, because the result is stored first, which can take long during
 * a Redis outage.
 */
import { TimeLimitExceeded } from '../../../errors.ts';
import { describeError } from '../../../tasks/outcome/failure.ts';
import type { Ending, HookFailure } from '../../../tasks/hooks.ts';
import type { Clock } from '../../../util/async/clock.ts';
import type { Request } from '../../request/request.ts';
import type { Pool } from './pool.ts';
import { timeLimitsOf } from './time-limits.ts';

export class HookLimit {
  readonly #pool: Pool;
  readonly #clock: Clock;
  /** Requests for which a hook has exceeded the time limit. Their remaining hooks are skipped. */
  readonly #overdue = new WeakSet<Request>();

  constructor(pool: Pool, clock: Clock) {
    this.#pool = pool;
    this.#clock = clock;
  }

  /** Calls `Pool.finish` to run the task's hooks, and aborts them if they exceed the hard time limit. */
  finish(request: Request, ending: Ending): Promise<HookFailure | null> {
    if (this.#overdue.has(request)) return Promise.resolve(null);
    const ended = this.#pool.finish(request, ending);
    const { hard } = timeLimitsOf(request);
    return hard === null ? ended : this.#withTimeout(request, ended, hard);
  }

  #withTimeout(request: Request, ended: Promise<HookFailure | null>, hard: number): Promise<HookFailure | null> {
    return new Promise((resolve) => {
      const cancel = this.#clock.after(hard * 1000, () => {
        const error = new TimeLimitExceeded(hard);
        this.#overdue.add(request);
        this.#pool.abort(request, error);
        resolve({ hook: null, exception: describeError(error), traceback: null, isExpected: false });
      });
      void ended.then((failure) => {
        cancel();
        resolve(failure);
      });
    });
  }
}
