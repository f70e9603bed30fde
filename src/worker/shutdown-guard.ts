/**
 * Keeps a worker's shutdown from hanging on Redis. A cleanup step is skipped if it fails, or if Redis has been
 * unreachable for too long. Other workers recover anything that is left in Redis.
 */
import { setInterval } from '../util/async/timers.ts';

const CHECK_INTERVAL_MS = 100;

export class ShutdownGuard {
  readonly #unreachable: Promise<'away'>;
  readonly #timer: NodeJS.Timeout;
  readonly #onError: (error: unknown) => void;
  #isUnreachable = false;
  #hasFailed = false;

  /** @param onError - called with the error of the first step that fails. */
  constructor(isReady: () => boolean, timeoutMs: number, onError: (error: unknown) => void) {
    this.#onError = onError;
    let unreachableSince: number | null = null;
    let resolveUnreachable: (status: 'away') => void = () => undefined;
    this.#unreachable = new Promise((resolve) => (resolveUnreachable = resolve));
    this.#timer = setInterval(() => {
      unreachableSince = isReady() ? null : (unreachableSince ?? performance.now());
      if (unreachableSince === null || performance.now() - unreachableSince < timeoutMs) return;
      this.#isUnreachable = true;
      clearInterval(this.#timer);
      resolveUnreachable('away');
    }, CHECK_INTERVAL_MS);
  }

  /** Resolves when the step has completed or failed, or when Redis has been unreachable for too long. */
  async run(step: Promise<unknown> | undefined): Promise<void> {
    await Promise.race([step?.catch((error: unknown) => this.#failed(error)), this.#unreachable]);
  }

  /**
   * Stops monitoring Redis. Returns `done` if all steps succeeded, `away` if Redis was unreachable, or `refused` if a
   * step failed.
   */
  end(): 'done' | 'away' | 'refused' {
    clearInterval(this.#timer);
    if (this.#isUnreachable) return 'away';
    return this.#hasFailed ? 'refused' : 'done';
  }

  #failed(error: unknown): void {
    // Report only the first failed shutdown step, and none once Redis counts as unreachable. The steps that were then
    // abandoned all fail when the connection is closed, and their errors add nothing.
    if (this.#isUnreachable || this.#hasFailed) return;
    this.#hasFailed = true;
    this.#onError(error);
  }
}
