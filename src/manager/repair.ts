/**
 * Background maintenance of a running manager. It periodically checks unfinished jobs, and scans all stored jobs to
 * keep the job index up to date.
 */
import { sleep } from '../util/async/sleep.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { CommandBudget, PACES } from './command-budget.ts';
import { discoverJobs, pruneJobs } from './index-walk.ts';
import { UnfinishedJobs } from './unfinished.ts';
import type { ManagerPorts } from './ports.ts';

/** The further pause before the next check if no job is unfinished. */
const IDLE_PAUSE_MS = 1000;
const STOP_MS = 1000;
/** Maximum time that a list of jobs waits for the scan that it has started. */
const SCAN_WAIT_MS = 100;
/** A scan that fails midway is charged this many commands, so that it is not repeated at once. */
const FAILED_SCAN_COMMANDS = 12;

export class Repair {
  readonly #unfinished: UnfinishedJobs;
  readonly #ports: ManagerPorts;
  readonly #scanBudget = new CommandBudget();
  readonly #pruningBudget = new CommandBudget();
  /** The kinds of work whose last attempt has failed. */
  readonly #failing = new Set<object>();
  #isScanRequested = false;
  #isScanning = false;
  #stopping: AbortController | undefined;
  #running: Promise<unknown> | undefined;

  constructor(ports: ManagerPorts) {
    this.#unfinished = new UnfinishedJobs(ports);
    this.#ports = ports;
  }

  /** @param loops - runs the background loops (loops.ts) until the signal is aborted, and never rejects */
  start(loops: (signal: AbortSignal) => Promise<unknown>): void {
    if (this.#stopping !== undefined) return;
    this.#stopping = new AbortController();
    this.#running = loops(this.#stopping.signal);
  }

  async checkUnfinished(signal: AbortSignal): Promise<void> {
    await ((await this.#unfinished.hasAny()) ? this.refreshUnfinished() : sleep(IDLE_PAUSE_MS, signal));
    this.#failing.delete(this.#unfinished);
  }

  /** Scans for unlisted jobs and prunes expired ones, each as often as its budget allows. */
  async maintainIndex(signal: AbortSignal): Promise<void> {
    await this.#scanIfDue(signal);
    if (this.#pruningBudget.allows(PACES.jobPruning))
      await this.#charge(this.#pruningBudget, pruneJobs(this.#ports, signal));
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
    await this.#charge(this.#scanBudget, discoverJobs(this.#ports, signal));
    this.#isScanning = false;
  }

  /** Waits for a scan, and charges its commands to the budget. Never rejects. */
  async #charge(budget: CommandBudget, scan: Promise<number>): Promise<void> {
    try {
      budget.spend(await scan);
      this.#failing.delete(budget);
    } catch (error) {
      budget.spend(FAILED_SCAN_COMMANDS);
      this.logFailure(error, budget);
    }
  }

  /** Logs the first error of a series. After `stop` it logs nothing, because closing the connection fails the work. */
  logFailure(error: unknown, work: object = this.#unfinished): void {
    if (!this.#failing.has(work) && this.#stopping !== undefined)
      this.#ports.app.logger.warn('maintenance of the job index failed', { error });
    this.#failing.add(work);
  }
}
