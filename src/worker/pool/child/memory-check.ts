/**
 * Enforces `worker_max_memory_per_child` in a pool process or thread. A limit chosen for Python can be lower than the
 * size of an idle Node.js process, which would replace the child after every task. Such a limit is therefore applied to
 * the growth above the idle size.
 */
export interface MemoryCheck {
  /** A warning to log if the limit is below the idle size and is applied to growth instead. Null otherwise. */
  readonly warning: string | null;
  /** Returns the reason to replace the child, or null if it is within the limit. */
  readonly exceeded: () => string | null;
}

/** @param read - returns the current memory usage in bytes. It is called once immediately to measure the idle size. */
export function memoryCheck(maxKibibytes: number, read: () => number): MemoryCheck {
  const kibibytes = (): number => Math.ceil(read() / 1024);
  const idle = kibibytes();
  const isBelowIdle = maxKibibytes <= idle;
  const limit = isBelowIdle ? idle + maxKibibytes : maxKibibytes;
  return {
    warning: isBelowIdle
      ? `worker_max_memory_per_child: an idle process already uses ${idle} KiB, so the limit of ${maxKibibytes} KiB ` +
        `applies to its growth: it is replaced above ${limit} KiB`
      : null,
    exceeded: () => {
      const used = kibibytes();
      return used <= limit ? null : `it uses ${used} KiB, more than ${limit} KiB`;
    },
  };
}
