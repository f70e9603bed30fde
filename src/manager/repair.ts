/**
 * Background maintenance of a running manager. It periodically checks unfinished jobs, and scans all stored jobs to
 * keep the job index up to date.
 */
import type { Logger } from '../log.ts';
import { sleep } from '../util/async/sleep.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { CommandBudget, PACES } from './command-budget.ts';
import { IndexWalk, type IndexWalkPorts } from './index-walk.ts';
import { UnfinishedJobs, type UnfinishedPorts } from './unfinished.ts';

export interface RepairPorts extends IndexWalkPorts, UnfinishedPorts {
  /** The work that managers share with workers. It runs until the signal is aborted, and never rejects. */
  readonly upkeep?: (signal: AbortSignal) => Promise<unknown>;
}

const CHECK_INTERVAL_MS = 1000;
const IDLE_CHECK_INTERVAL_MS = 2000;
const STOP_MS = 1000;
/** Maximum time that a list of jobs waits for the scan that it has started. */
const SCAN_WAIT_MS = 100;
/** A scan that fails midway is charged this many commands, so that it is not repeated at once. */
const FAILED_SCAN_COMMANDS = 12;

export class Repair {
  readonly #unfinished: UnfinishedJobs;
  readonly #index: IndexWalk;
  readonly #logger: Logger;
  readonly #upkeep: RepairPorts['upkeep'];
  readonly #scanBudget = new CommandBudget();
  readonly #pruningBudget = new CommandBudget();
  /** The kinds of work whose last attempt has failed. */
  readonly #failing = new Set<object>();
  #isScanRequested = false;
  #isScanning = false;
  #stopping: AbortController | undefined;
  #running: Promise<unknown> | undefined;

  constructor(ports: RepairPorts) {
    this.#unfinished = new UnfinishedJobs(ports);
    this.#index = new IndexWalk(ports);
    this.#logger = ports.logger;
    this.#upkeep = ports.upkeep;
  }

  start(): void {
    if (this.#stopping !== undefined) return;
    const stopping = new AbortController();
    this.#stopping = stopping;
    this.#running = Promise.all([
      this.#upkeep?.(stopping.signal),
      this.#repeat(stopping.signal, async () => {
        if (!(await this.#unfinished.hasAny())) return IDLE_CHECK_INTERVAL_MS;
        await this.refreshUnfinished();
        return CHECK_INTERVAL_MS;
      }),
      this.#repeat(stopping.signal, async () => {
        await this.#scanIfDue(stopping.signal);
        if (this.#pruningBudget.allows(PACES.jobPruning))
          await this.#charge(this.#pruningBudget, this.#index.prune(stopping.signal));
        return CHECK_INTERVAL_MS;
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
  async walk(): Promise<void> {
    await this.#index.discover();
    await this.#index.prune();
  }

  /** Makes the running maintenance scan for unlisted jobs as soon as its budget allows. Never rejects. */
  async requestScan(): Promise<void> {
    if (this.#stopping === undefined) return;
    this.#isScanRequested = true;
    await withTimeout(SCAN_WAIT_MS, this.#scanIfDue(this.#stopping.signal));
  }

  async #scanIfDue(signal: AbortSignal): Promise<void> {
    const pace = this.#isScanRequested ? PACES.requestedJobScan : PACES.jobScan;
    if (this.#isScanning || !this.#scanBudget.allows(pace)) return;
    [this.#isScanning, this.#isScanRequested] = [true, false];
    await this.#charge(this.#scanBudget, this.#index.discover(signal));
    this.#isScanning = false;
  }

  /** Waits for a scan, and charges its commands to the budget. Never rejects. */
  async #charge(budget: CommandBudget, scan: Promise<number>): Promise<void> {
    try {
      budget.spend(await scan);
      this.#failing.delete(budget);
    } catch (error) {
      budget.spend(FAILED_SCAN_COMMANDS);
      this.#logFailure(budget, error);
    }
  }

  /** Logs the first error of a series. After `stop` it logs nothing, because closing the connection fails the work. */
  #logFailure(work: object, error: unknown): void {
    if (!this.#failing.has(work) && this.#stopping !== undefined)
      this.#logger.warn('maintenance of the job index failed', { error });
    this.#failing.add(work);
  }

  async #repeat(signal: AbortSignal, work: () => Promise<number>): Promise<void> {
    while (!signal.aborted) {
      let pauseMs = CHECK_INTERVAL_MS;
      try {
        pauseMs = await work();
        this.#failing.delete(work);
      } catch (error) {
        this.#logFailure(work, error);
      }
      await sleep(pauseMs, signal);
    }
  }
}
