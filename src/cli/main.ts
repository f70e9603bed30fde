#!/usr/bin/env node
/**
 * Entry point of the `celeriac` command. It installs process-level handlers before importing the rest of the CLI,
 * because that import takes most of the startup time.
 */
import * as nodeModule from 'node:module';
import { handleClosedPipes } from './process/closed-pipes.ts';
import { installEarlyStop, isService } from './process/early-stop.ts';
import { writeFileSync } from 'node:fs';

const isServing = isService(process.argv);
handleClosedPipes(isServing);
if (isServing) installEarlyStop();
else raiseOomScore();
// Cache compiled modules in the temporary directory to speed up later starts. Deno lacks this function.
(nodeModule as { enableCompileCache?: () => unknown }).enableCompileCache?.();
const { runCommandLine } = await import('./command-line.ts');
await runCommandLine(process.argv.slice(2));

/**
 * Makes this process the first target of the Linux OOM killer. One-off commands often run in a worker's container, for
 * example through `kubectl exec`. If memory ran out, the kernel would otherwise kill the largest process, which is the
 * worker.
 */
function raiseOomScore(): void {
  try {
    writeFileSync('/proc/self/oom_score_adj', '1000');
  } catch {
    // This is not Linux, or /proc is read-only. Keep the default OOM score.
  }
}
