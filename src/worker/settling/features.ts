/**
 * Releases the resources that a task owns besides its message, such as a unique key, a share of a limit, or a job's
 * "running" mark. Each feature implements `CleanupHook` and gets the same two calls for every outcome, so no feature
 * has to detect on its own when a task is finished.
 */
import { setTimeout } from '../../util/async/timers.ts';
import type { RequestOutcome } from '../request/end.ts';
import type { Request } from '../request/request.ts';

export interface CleanupHook {
  /**
   * Called before the outcome is stored, a chord is updated or a retry is sent. Resources must be released by then,
   * because clients may react to the outcome immediately.
   */
  ending?(request: Request, end: RequestOutcome): Promise<void> | undefined;
  /**
   * Called once, when this worker is done with the request. If the task has finished, `request.end` contains the
   * outcome. Otherwise its message was requeued, or waits in Redis for its ETA, a limit or a unique key.
   */
  left?(request: Request): void;
}

/**
 * Maximum time for which a handler that ignores its hard time limit or `terminate` still counts against its limits and
 * keeps its unique key.
 */
export const MAX_OVERRUN_MS = 600_000;

export class CleanupHooks {
  readonly #hooks: readonly CleanupHook[];

  constructor(hooks: readonly CleanupHook[]) {
    this.#hooks = hooks;
  }

  /** Calls every hook's `ending`. Returns a promise only if a hook is asynchronous. */
  ending(request: Request, end: RequestOutcome): Promise<unknown> | undefined {
    let all: Promise<unknown> | undefined;
    for (const hook of this.#hooks) {
      const own = hook.ending?.(request, end);
      if (own !== undefined) all = all === undefined ? own : Promise.all([all, own]);
    }
    return all;
  }

  /**
   * Calls every hook's `left`, at most once per request. If the handler is still running, the calls are delayed until
   * it returns.
   */
  left(request: Request): void {
    if (!request.advance('leave')) return;
    if (request.overrun === null) this.#notifyLeft(request);
    else void this.#notifyAfter(request.overrun, request);
  }

  async #notifyAfter(overrun: Promise<unknown>, request: Request): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, MAX_OVERRUN_MS).unref();
      void overrun.then(() => {
        clearTimeout(timer);
        resolve();
      });
    });
    this.#notifyLeft(request);
  }

  #notifyLeft(request: Request): void {
    for (const hook of this.#hooks) hook.left?.(request);
  }
}
