/**
 * The time for which a worker's event loop may be blocked. It is in shared memory, because the threads that watch the
 * loop must read it while the loop is blocked.
 */

/** The limit is this much longer than a hard time limit, which cannot interrupt a task that blocks. */
const MARGIN_SECONDS = 30;
const MAX_SECONDS = 2 ** 31 - 1;

export interface LoopBlockSettings {
  /** A limit that the user has set. No task raises it. */
  readonly fixedSeconds?: number | null;
  /** The default of the tasks' hard time limit. */
  readonly timeLimitSeconds?: number | null;
  /** The limit if neither is set. */
  readonly defaultSeconds: number;
}

export class LoopBlockLimit {
  /**
   * Index 0 is the limit in whole seconds. A reader must treat a change as a heartbeat of the loop. When a task ends
   * after a long block, the limit drops before any timer has run, and the loop would otherwise seem to exceed it.
   */
  readonly shared = new Int32Array(new SharedArrayBuffer(4));
  readonly #baseSeconds: number;
  readonly #isFixed: boolean;
  /** The limit that each run needs, if that is above the base. */
  readonly #needs = new Map<object, number>();

  /** As in Celery, a limit of 0 counts as unset. */
  constructor({ fixedSeconds, timeLimitSeconds, defaultSeconds }: LoopBlockSettings) {
    this.#isFixed = Boolean(fixedSeconds);
    this.#baseSeconds = fixedSeconds || (timeLimitSeconds ? timeLimitSeconds + MARGIN_SECONDS : defaultSeconds);
    this.#store(this.#baseSeconds);
  }

  get seconds(): number {
    return Atomics.load(this.shared, 0);
  }

  /** Allows for the hard time limit of a run on this event loop, until `release`. Call it before the run can block. */
  allow(run: object, timeLimitSeconds: number | null): void {
    this.release(run);
    if (timeLimitSeconds === null || this.#isFixed) return;
    const need = timeLimitSeconds + MARGIN_SECONDS;
    if (need <= this.#baseSeconds) return;
    this.#needs.set(run, need);
    if (need > this.seconds) this.#store(need);
  }

  release(run: object): void {
    if (this.#needs.size === 0 || !this.#needs.delete(run)) return;
    let seconds = this.#baseSeconds;
    for (const need of this.#needs.values()) seconds = Math.max(seconds, need);
    this.#store(seconds);
  }

  #store(seconds: number): void {
    Atomics.store(this.shared, 0, Math.min(Math.ceil(seconds), MAX_SECONDS));
  }
}
