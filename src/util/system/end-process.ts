/** Kills this process from any of its threads. Used when the main event loop is unresponsive. */
import { setFlagsFromString } from 'node:v8';

/** Kills the process immediately. Returns only if every method has failed. */
export function endProcess(): void {
  process.kill(process.pid, 'SIGKILL');
  // SIGKILL had no effect, so this process is PID 1 (in a container without an init process): the kernel ignores a
  // SIGKILL that PID 1 sends to itself. It does not ignore a CPU trap, so crash the process with `%SystemBreak`, a V8
  // intrinsic that executes a breakpoint instruction.
  try {
    setFlagsFromString('--allow-natives-syntax');
    // oxlint-disable-next-line typescript/no-implied-eval, typescript/no-unsafe-call -- no other syntax reaches it
    new Function('%SystemBreak()')();
  } catch {
    // This version of V8 does not support `%SystemBreak`. There is no other way to kill the process, so return to the
    // caller.
  }
}
