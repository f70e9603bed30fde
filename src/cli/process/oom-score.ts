/**
 * For a command that somebody runs beside a worker, as `kubectl exec` does. If the container has no room for both, the kernel kills the
 * largest process, which would be the worker.
 */
import { writeFileSync } from 'node:fs';

export function dieBeforeWorkers(): void {
  try {
    writeFileSync('/proc/self/oom_score_adj', '1000');
  } catch {
    // Not Linux, or /proc is read-only: the kernel chooses by itself.
  }
}
