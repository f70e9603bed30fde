/**
 * Explains a SIGKILL that the pool did not send. The kernel sends one when a container runs out of memory, and only
 * counts that in the control group.
 */
import { killedForMemory, memoryLimit } from '../../../util/system/memory-limit.ts';

const MEBIBYTE = 1024 * 1024;

export class KernelKills {
  readonly #count: () => number | null;
  readonly #limit: () => number | null;
  /** The number of kills that were already reported, or happened before this pool started. */
  #known: number | null;

  constructor(count: () => number | null = killedForMemory, limit: () => number | null = memoryLimit) {
    this.#count = count;
    this.#limit = limit;
    this.#known = count();
  }

  /** The reason why a process has just died of SIGKILL. Undefined if it was not memory, or is unknown. */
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
