/** Kills this process from any of its threads. Used when the main event loop is unresponsive. */
import { setFlagsFromString } from 'node:v8';

/** Kills the process immediately. Returns only if every method has failed. */
export function endProcess(): void {
  process.kill(process.pid, 'SIGKILL');
  // If this line is reached, the process is PID 1 in a container without an init, and the kernel ignored the signal
  // that it sent to itself. The kernel does not ignore a CPU trap, so trigger V8's debugger trap.
  try {
    setFlagsFromString('--allow-natives-syntax');
    // oxlint-disable-next-line typescript/no-implied-eval, typescript/no-unsafe-call -- no other syntax reaches it
    new Function('%SystemBreak()')();
  } catch {
    // This version of V8 does not support `%SystemBreak`.
  }
}
