/**
 * Handles tasks that crash their process. Crashes are recorded in the message (protocol/crashes.ts). A crash of a whole
 * worker is added when its messages are requeued, and a crash of a pool process is added here. Above
 * `celeriac_max_crashes`, the task fails and its message becomes a dead letter.
 */
import { PythonError, toWireException } from '../../protocol/exceptions.ts';
import { addCrash, type Crashes } from '../../protocol/crashes.ts';
import type { LostOutcome } from '../../tasks/outcome/outcome.ts';
import { STOP_SIGNALS } from '../../util/system/process-signals.ts';
import type { Request } from '../request/request.ts';
import { fail } from './failure.ts';
import type { SettlementPorts } from './ports.ts';

/**
 * Returns true if the task has crashed too often to run again.
 *
 * @param maxCrashes - the `celeriac_max_crashes` setting, or 0 for no limit.
 */
export function exceedsCrashLimit({ alone }: Crashes, maxCrashes: number): boolean {
  return maxCrashes > 0 && alone.length > maxCrashes;
}

/** Returns the message's updated crash record after its pool process has died. */
export function crashesAfter(
  { crashes }: Request,
  { signal, suspects, pid }: LostOutcome,
  { maxCrashes, stopSignal }: SettlementPorts,
): Crashes | null {
  // Do not count the child's death as a crash of the task if the worker is stopping or the child got a stop signal such
  // as SIGTERM. systemd may send that signal to all of a worker's processes, which is not the task's fault.
  const isStopped = stopSignal.aborted || STOP_SIGNALS.some((name) => name === signal);
  return maxCrashes === 0 || isStopped ? crashes : addCrash(crashes, String(pid), suspects);
}

export function poisonError({ alone, decoding }: Crashes, maxCrashes: number): PythonError {
  const when = decoding === true ? "they decoded this task's message" : 'this task ran alone in them';
  const advice = decoding === true ? ' Send smaller arguments, or give the workers more memory.' : '';
  const text = `Worker exited prematurely: ${alone.length} processes died while ${when}, more than celeriac_max_crashes (${maxCrashes}) allows.${advice}`;
  return new PythonError('WorkerLostError', [text], { module: 'billiard.exceptions' });
}

/** Fails a redelivered task without running it, because it has exceeded `celeriac_max_crashes`. */
export async function failPoison(request: Request, crashes: Crashes, ports: SettlementPorts): Promise<void> {
  request.isPoison = true;
  const exception = toWireException(poisonError(crashes, ports.maxCrashes));
  await fail(request, { exception, traceback: null }, ports);
}
