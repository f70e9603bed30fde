/**
 * Makes this process the first target of the Linux OOM killer. One-off commands often run in a worker's container, for
 * example through `kubectl exec`. If memory ran out, the kernel would otherwise kill the largest process, which is the
 * worker.
 */
import { writeFileSync } from 'node:fs';

export function raiseOomScore(): void {
  try {
    writeFileSync('/proc/self/oom_score_adj', '1000');
  } catch {
    // This is not Linux, or /proc is read-only. Keep the default OOM score.
  }
}
