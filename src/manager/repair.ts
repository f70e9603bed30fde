/**
 * Background maintenance of a running manager. It periodically checks unfinished jobs, and scans all stored jobs to
 * keep the job index up to date.
 */
import type { Logger } from '../log.ts';
import { sleep } from '../util/async/sleep.ts';
import { IndexWalk, type IndexWalkPorts } from './index-walk.ts';
import { UnfinishedJobs, type UnfinishedPorts } from './unfinished.ts';

export type RepairPorts = IndexWalkPorts & UnfinishedPorts;

const CHECK_INTERVAL_MS = 1000;
const STOP_MS = 1000;
/**
 * Minimum pause between two full scans of the job keys. After a slow scan the pause is longer: `SCAN_PAUSE_FACTOR`
 * times the scan's duration.
 */
const MIN_SCAN_PAUSE_MS = 2000;
const SCAN_PAUSE_FACTOR = 20;

export class Repair {
  readonly #unfinished: UnfinishedJobs;
  readonly #index: IndexWalk;
  readonly #logger: Logger;
  #stopping: AbortController | undefined;
  #running: Promise<unknown> | undefined;

  constructor(ports: RepairPorts) {
    this.#unfinished = new UnfinishedJobs(ports);
    this.#index = new IndexWalk(ports);
    this.#logger = ports.logger;
  }

  start(): void {
    if (this.#stopping !== undefined) return;
    const stopping = new AbortController();
    this.#stopping = stopping;
    this.#running = Promise.all([
      this.#repeat(stopping.signal, async () => {
        await this.refreshUnfinished();
        return CHECK_INTERVAL_MS;
      }),
      this.#repeat(stopping.signal, async () => {
        const startedAt = performance.now();
        await this.walk(stopping.signal);
        return Math.max(MIN_SCAN_PAUSE_MS, (performance.now() - startedAt) * SCAN_PAUSE_FACTOR);
      }),
    ]);
  }

  /**
   * Stops the maintenance. Waits up to `STOP_MS` for work in progress, so that a Redis outage cannot block shutdown.
   */
  async stop(): Promise<void> {
    this.#stopping?.abort();
    this.#stopping = undefined;
    await Promise.race([this.#running, sleep(STOP_MS)]);
  }

  /** Checks the jobs that the index lists as unfinished, and updates the entries of those whose status has changed. */
  refreshUnfinished(): Promise<void> {
    return this.#unfinished.check();
  }

  /** Scans all job keys. Adds jobs that are missing from the index and removes the entries of expired jobs. */
  walk(signal?: AbortSignal): Promise<void> {
    return this.#index.run(signal);
  }

  async #repeat(signal: AbortSignal, work: () => Promise<number>): Promise<void> {
    const failure = { isLogged: false };
    while (!signal.aborted) {
      let pauseMs = CHECK_INTERVAL_MS;
      try {
        pauseMs = await work();
        failure.isLogged = false;
      } catch (error) {
        // The work is retried every second, so log only the first error of a series. Log nothing after `stop`
        // (`#stopping` is then undefined), because closing the Redis connection makes the work in progress fail.
        if (!failure.isLogged && this.#stopping !== undefined)
          this.#logger.warn('maintenance of the job index failed', { error });
        failure.isLogged = true;
      }
      await sleep(pauseMs, signal);
    }
  }
}
