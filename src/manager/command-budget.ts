/**
 * Bounds the average rate of commands of a repeated read whose cost grows with the data, such as a scan of all keys. A
 * read runs at full speed, and is followed by a pause in proportion to its commands. src/operations/README.md has the totals.
 */
export interface Pace {
  readonly minPauseMs: number;
  readonly msPerCommand: number;
}

export const PACES = {
  jobScan: { minPauseMs: 10_000, msPerCommand: 5000 },
  requestedJobScan: { minPauseMs: 2000, msPerCommand: 50 },
  jobPruning: { minPauseMs: 30_000, msPerCommand: 10_000 },
  queueScan: { minPauseMs: 5000, msPerCommand: 3000 },
  requestedQueueScan: { minPauseMs: 5000, msPerCommand: 250 },
  members: { minPauseMs: 5000, msPerCommand: 2000 },
  memberQueues: { minPauseMs: 5000, msPerCommand: 6000 },
  /** The broadcasts with which a scrape asks the workers about their setup. */
  workerSetup: { minPauseMs: 300_000, msPerCommand: 0 },
} as const satisfies Record<string, Pace>;

export class CommandBudget {
  #spentAt = -Infinity;
  #commands = 0;

  /** Records that a read has ended. */
  spend(commands: number, nowMs = performance.now()): void {
    [this.#spentAt, this.#commands] = [nowMs, commands];
  }

  /** Returns true if the next read may start. */
  allows({ minPauseMs, msPerCommand }: Pace, nowMs = performance.now()): boolean {
    return nowMs - this.#spentAt >= Math.max(minPauseMs, this.#commands * msPerCommand);
  }
}
