/**
 * Detects whether an unexpected SIGKILL came from the kernel's OOM killer. When a container runs out of memory, the
 * only evidence is the OOM kill counter of its cgroup.
 */
import { oomKillCount, memoryLimit } from '../../../util/system/memory-limit.ts';

const MEBIBYTE = 1024 * 1024;

export class OomKills {
  readonly #count: () => number | null;
  readonly #limit: () => number | null;
  /** Number of OOM kills that were already reported or happened before this pool started. */
  #known: number | null;

  constructor(count: () => number | null = oomKillCount, limit: () => number | null = memoryLimit) {
    this.#count = count;
    this.#limit = limit;
    this.#known = count();
  }

  /**
   * Call this after a process has died of SIGKILL. Returns an explanation if the OOM killer was the cause, and
   * undefined otherwise.
   */
  explain(): string | undefined {
    const count = this.#count();
    if (this.#known === null || count === null || count <= this.#known) return undefined;
    this.#known += 1;
    const limit = this.#limit();
    return limit === null
      ? 'the memory of the machine ran out, and the kernel killed it'
      : `the memory of the container ran out (${Math.floor(limit / MEBIBYTE)} MiB), and the kernel killed it: ` +
          'raise its limit, lower worker_concurrency, or set worker_max_memory_per_child';
  }
}
