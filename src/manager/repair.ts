/**
 * Background maintenance of a running manager. It periodically checks unfinished jobs, and scans all stored jobs to
 * keep the job index up to date.
 */
import type { Logger } from '../log.ts';
import { sleep } from '../util/async/sleep.ts';
import { IndexWalk, type IndexWalkPorts } from './index-walk.ts';
import { Unfinished, type UnfinishedPorts } from './unfinished.ts';

export type RepairPorts = IndexWalkPorts & UnfinishedPorts;

const LOOK_EVERY_MS = 1000;
const STOP_MS = 1000;
/**
 * Minimum pause between two full scans. The pause is `SCAN_PAUSE_FACTOR` times the duration of the last scan if that is
 * longer.
 */
const WALK_REST_MS = 2000;
const WALK_SHARE = 20;

export class Repair {
  readonly #unfinished: Unfinished;
  readonly #index: IndexWalk;
  readonly #logger: Logger;
  #stopping: AbortController | undefined;
  #running: Promise<unknown> | undefined;

  constructor(ports: RepairPorts) {
    this.#unfinished = new Unfinished(ports);
    this.#index = new IndexWalk(ports);
    this.#logger = ports.logger;
  }

  start(): void {
    if (this.#stopping !== undefined) return;
    const stopping = new AbortController();
    this.#stopping = stopping;
    this.#running = Promise.all([
      this.#again(stopping.signal, async () => {
        await this.refreshUnfinished();
        return LOOK_EVERY_MS;
      }),
      this.#again(stopping.signal, async () => {
        const startedAt = performance.now();
        await this.walk(stopping.signal);
        return Math.max(WALK_REST_MS, (performance.now() - startedAt) * WALK_SHARE);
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
    return this.#unfinished.look();
  }

  /** Scans all job keys. Adds jobs that are missing from the index and removes the entries of expired jobs. */
  walk(signal?: AbortSignal): Promise<void> {
    return this.#index.run(signal);
  }

  async #again(signal: AbortSignal, work: () => Promise<number>): Promise<void> {
    const trouble = { isTold: false };
    while (!signal.aborted) {
      let restMs = LOOK_EVERY_MS;
      try {
        restMs = await work();
        trouble.isTold = false;
      } catch (error) {
        // Log only the first of consecutive errors, and none during shutdown, when the connection is closed on purpose.
        if (!trouble.isTold && this.#stopping !== undefined)
          this.#logger.warn('maintenance of the job index failed', { error });
        trouble.isTold = true;
      }
      await sleep(restMs, signal);
    }
  }
}
