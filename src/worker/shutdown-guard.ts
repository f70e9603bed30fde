/**
 * Bounds the tidying steps of a stopping worker. They are skipped if Redis has been unreachable for some time, or refuses
 * them. Other workers recover what is left in Redis.
 */
import { setInterval } from '../util/async/timers.ts';

const LOOK_EVERY_MS = 100;

export class AwayWatch {
  readonly #away: Promise<'away'>;
  readonly #timer: NodeJS.Timeout;
  readonly #refused: (error: unknown) => void;
  #isAway = false;
  #hasRefused = false;

  /** @param refused - called for the first step that failed */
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

  /** Resolves when the step has ended or failed, or when Redis has been unreachable for too long. */
  async unless(step: Promise<unknown> | undefined): Promise<void> {
    await Promise.race([step?.catch((error: unknown) => this.#failed(error)), this.#away]);
  }

  /** What became of the steps. */
  end(): 'done' | 'away' | 'refused' {
    clearInterval(this.#timer);
    if (this.#isAway) return 'away';
    return this.#hasRefused ? 'refused' : 'done';
  }

  #failed(error: unknown): void {
    // A skipped step fails when the connection is closed, which is not worth a log line.
    if (this.#isAway || this.#hasRefused) return;
    this.#hasRefused = true;
    this.#refused(error);
  }
}
