/**
 * Frees what a task has besides its message: a unique key, a place in a limit, the note that a job runs. Each feature is a
 * `Keeper` and hears of every end in the same two calls, so none needs its own idea of when a task is over.
 */
import { setTimeout } from '../../util/async/timers.ts';
import type { End } from '../request/end.ts';
import type { Request } from '../request/request.ts';

export interface Keeper {
  /** Called before the end is stored, a chord is told or a retry is sent, because whoever sees the end may act on it at once. */
  ending?(request: Request, end: End): Promise<void> | undefined;
  /**
   * Called once, when the request has left this worker. If the task has ended, `request.end` says how. Otherwise its message
   * was parked, put in a line or returned to its queue.
   */
  left?(request: Request): void;
}

/** The longest time for which a handler that ignores its hard time limit, or `terminate`, keeps its limits and its key. */
export const LONGEST_OVERRUN_MS = 600_000;

export class Keepers {
  readonly #keepers: readonly Keeper[];

  constructor(keepers: readonly Keeper[]) {
    this.#keepers = keepers;
  }

  /** Returns a promise only if a keeper has something to do. */
  ending(request: Request, end: End): Promise<unknown> | undefined {
    let all: Promise<unknown> | undefined;
    for (const keeper of this.#keepers) {
      const own = keeper.ending?.(request, end);
      if (own !== undefined) all = all === undefined ? own : Promise.all([all, own]);
    }
    return all;
  }

  /** Idempotent. If the handler still runs, the keepers are told when it ends. */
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
