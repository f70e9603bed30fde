/**
 * Releases the resources that a task owns besides its message, such as a unique key, a limit permit or a job's running
 * record. Each feature implements `CleanupHook` and gets the same two calls for every outcome, so no feature has to
 * detect on its own when a task is finished.
 */
import { setTimeout } from '../../util/async/timers.ts';
import type { End } from '../request/end.ts';
import type { Request } from '../request/request.ts';

export interface Keeper {
  /**
   * Called before the outcome is stored, a chord is updated or a retry is sent. Resources must be released by then,
   * because clients may react to the outcome immediately.
   */
  ending?(request: Request, end: End): Promise<void> | undefined;
  /**
   * Called once, when this worker is done with the request. If the task was settled, `request.end` contains the
   * outcome. Otherwise its message was parked, added to a wait list or requeued.
   */
  left?(request: Request): void;
}

/**
 * Maximum time for which a handler that ignores its hard time limit or `terminate` keeps its permits and its unique
 * key.
 */
export const LONGEST_OVERRUN_MS = 600_000;

export class Keepers {
  readonly #keepers: readonly Keeper[];

  constructor(keepers: readonly Keeper[]) {
    this.#keepers = keepers;
  }

  /** Calls every hook's `ending`. Returns a promise only if a hook is asynchronous. */
  ending(request: Request, end: End): Promise<unknown> | undefined {
    let all: Promise<unknown> | undefined;
    for (const keeper of this.#keepers) {
      const own = keeper.ending?.(request, end);
      if (own !== undefined) all = all === undefined ? own : Promise.all([all, own]);
    }
    return all;
  }

  /**
   * Calls every hook's `left`, at most once per request. If the handler is still running, the calls are delayed until
   * it returns.
   */
  left(request: Request): void {
    if (request.hasLeft) return;
    request.hasLeft = true;
    if (request.overrun === null) this.#tellLeft(request);
    else void this.#tellAfter(request.overrun, request);
  }

  async #tellAfter(overrun: Promise<unknown>, request: Request): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, LONGEST_OVERRUN_MS).unref();
      void overrun.then(() => {
        clearTimeout(timer);
        resolve();
      });
    });
    this.#tellLeft(request);
  }

  #tellLeft(request: Request): void {
    for (const keeper of this.#keepers) keeper.left?.(request);
  }
}
