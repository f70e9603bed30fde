/**
 * Keeps a worker's shutdown from hanging on Redis. A cleanup step is skipped if it fails, or if Redis has been
 * unreachable for too long. Other workers recover anything that is left in Redis.
 */
import { setInterval } from '../util/async/timers.ts';

const LOOK_EVERY_MS = 100;

export class AwayWatch {
  readonly #away: Promise<'away'>;
  readonly #timer: NodeJS.Timeout;
  readonly #refused: (error: unknown) => void;
  #isAway = false;
  #hasRefused = false;

  /** @param onError - called with the error of the first step that fails. */
  constructor(isReady: () => boolean, patienceMs: number, refused: (error: unknown) => void) {
    this.#refused = refused;
    let awaySince: number | null = null;
    let leave: (word: 'away') => void = () => undefined;
    this.#away = new Promise((resolve) => (leave = resolve));
    this.#timer = setInterval(() => {
      awaySince = isReady() ? null : (awaySince ?? performance.now());
      if (awaySince === null || performance.now() - awaySince < patienceMs) return;
      this.#isAway = true;
      clearInterval(this.#timer);
      leave('away');
    }, LOOK_EVERY_MS);
  }

  /** Resolves when the step has completed or failed, or when Redis has been unreachable for too long. */
  async unless(step: Promise<unknown> | undefined): Promise<void> {
    await Promise.race([step?.catch((error: unknown) => this.#failed(error)), this.#away]);
  }

  /**
   * Stops monitoring Redis. Returns `done` if all steps succeeded, `away` if Redis was unreachable, or `refused` if a
   * step failed.
   */
  end(): 'done' | 'away' | 'refused' {
    clearInterval(this.#timer);
    if (this.#isAway) return 'away';
    return this.#hasRefused ? 'refused' : 'done';
  }

  #failed(error: unknown): void {
    // Report only the first error. Skipped steps also fail once the connection is closed, which is not worth logging.
    if (this.#isAway || this.#hasRefused) return;
    this.#hasRefused = true;
    this.#refused(error);
  }
}
