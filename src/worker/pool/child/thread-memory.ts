/**
 * Measures the memory of a pool thread, and enforces `resourceLimits.memory` in it. V8's own limit for a thread is not
 * enough: it does not count Buffers, and `--max-old-space-size` overrides it.
 */
import { setTimeout } from '../../../util/async/timers.ts';
import { collectGarbage } from '../../../util/system/idle-memory.ts';

const SAMPLE_INTERVAL_MS = 50;

/** Returns the size of this thread's heap and Buffers, including garbage. */
export function threadBytes(): number {
  const { heapUsed, external, arrayBuffers } = process.memoryUsage();
  // Both figures contain the Buffers. Only the first has external strings, and only the second SharedArrayBuffers.
  return heapUsed + Math.max(external, arrayBuffers);
}

/** Samples this thread whenever its event loop is free, and calls `exceeded` once if its live data is over the limit. */
export function watchThreadMemory(maxMebibytes: number, exceeded: (mebibytes: number) => void): void {
  const mebibytes = (): number => threadBytes() / 2 ** 20;
  const sample = async (): Promise<void> => {
    let used = mebibytes();
    if (used > maxMebibytes) {
      // V8 lets dozens of MiB of dead Buffers pile up, which must not fail a task that only streams data.
      await collectGarbage(Infinity, () => (used = mebibytes()));
    }
    if (used > maxMebibytes) exceeded(used);
    else timer.refresh();
  };
  const timer = setTimeout(() => void sample(), SAMPLE_INTERVAL_MS).unref();
}
