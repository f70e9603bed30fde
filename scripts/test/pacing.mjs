/*
 * Decides how many test files run at once. Many long files only wait, for a lease to expire for example, and a fixed
 * number of them would leave the cores idle. So further files start, but only while the machine has time to spare.
 */
import { availableParallelism, cpus } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

/** More than the number of cores, because tests wait. Capped, because each file has its own Redis and workers. */
export const FILES_AT_ONCE = Math.min(Math.ceil(availableParallelism() * 1.5), 12);

/** If this process may use only some of the machine's cores, their idle time is unknown. */
export const MAX_FILES_AT_ONCE =
  cpus().length === availableParallelism() ? Math.min(Math.ceil(availableParallelism() * 2.5), 12) : FILES_AT_ONCE;

/** The share of their time that the cores must have been idle, for a whole window, before a further file starts. */
const MIN_IDLE_SHARE = 0.35;
const WINDOW_MS = 3000;

function readCpuTimes() {
  const times = cpus().map((cpu) => cpu.times);
  const add = (/** @type {number[]} */ numbers) => numbers.reduce((sum, number) => sum + number, 0);
  return { idle: add(times.map(({ idle }) => idle)), total: add(times.flatMap((each) => Object.values(each))) };
}

/** Returns the idle share of the next window, or NaN if the system reports no times. */
async function measureIdleShare() {
  const before = readCpuTimes();
  await sleep(WINDOW_MS, undefined, { ref: false });
  const after = readCpuTimes();
  return (after.idle - before.idle) / (after.total - before.total);
}

/** Lets files start in order: `usual` of them at any time, and one more after each idle window. */
export class Pacer {
  /** @type {(() => void)[]} */
  #waiting = [];
  #running = 0;
  #starts = 0;
  #isMeasuring = false;
  #usual;
  #measure;

  constructor(usual = FILES_AT_ONCE, measure = measureIdleShare) {
    this.#usual = usual;
    this.#measure = measure;
  }

  /** @returns {Promise<void>} resolves when the file may start */
  enter() {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      if (this.#running < this.#usual) this.#startNext();
      else if (!this.#isMeasuring) void this.#fillIdleTime();
    });
  }

  leave() {
    this.#running -= 1;
    if (this.#running < this.#usual) this.#startNext();
  }

  #startNext() {
    const start = this.#waiting.shift();
    if (start === undefined) return;
    this.#running += 1;
    this.#starts += 1;
    start();
  }

  async #fillIdleTime() {
    this.#isMeasuring = true;
    while (this.#waiting.length > 0) {
      const starts = this.#starts;
      const share = await this.#measure();
      // The window does not show the load of a file that started within it.
      if (share >= MIN_IDLE_SHARE && starts === this.#starts) this.#startNext();
    }
    this.#isMeasuring = false;
  }
}

/** Jest's reporter. Jest starts a file only when `onTestFileStart` has resolved. */
export default class PacingReporter {
  #pacer = new Pacer();

  onTestFileStart() {
    return this.#pacer.enter();
  }

  onTestFileResult() {
    this.#pacer.leave();
  }
}
