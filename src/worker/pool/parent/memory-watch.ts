/**
 * Polls the memory usage of processes that are running a task with a memory limit, and reports those that exceed it.
 * Reads /proc, so it works only on Linux.
 */
import { readFileSync } from 'node:fs';
import type { Clock } from '../../../util/async/clock.ts';

const POLL_INTERVAL_MS = 50;

export const CAN_WATCH_MEMORY = process.platform === 'linux';

export interface Watched {
  readonly pid: number;
  readonly mebibytes: number;
  readonly exceeded: (mebibytes: number) => void;
}

export class MemoryWatch {
  readonly #clock: Clock;
  readonly #watched = new Set<Watched>();
  #isPolling = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts watching a process. @returns a function that stops watching it. */
  add(watched: Watched): () => void {
    this.#watched.add(watched);
    if (!this.#isPolling) this.#arm();
    return () => void this.#watched.delete(watched);
  }

  #arm(): void {
    this.#isPolling = this.#watched.size > 0;
    if (this.#isPolling) this.#clock.after(POLL_INTERVAL_MS, () => this.#poll());
  }

  #poll(): void {
    for (const watched of this.#watched) {
      const used = residentMebibytes(watched.pid);
      if (used === null || used <= watched.mebibytes) continue;
      this.#watched.delete(watched);
      watched.exceeded(used);
    }
    this.#arm();
  }
}

/** Returns the RSS of a process in MiB, or null if the process has exited or this is not Linux. */
function residentMebibytes(pid: number): number | null {
  try {
    const [, kibibytes] = /^VmRSS:\s+(\d+)/mu.exec(readFileSync(`/proc/${pid}/status`, 'latin1')) ?? [];
    return kibibytes === undefined ? null : Number(kibibytes) / 1024;
  } catch {
    return null;
  }
}
