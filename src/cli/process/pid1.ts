/**
 * A shell that is process 1 of a container. `docker stop` and Kubernetes send TERM to it alone, and the kernel drops a signal for
 * process 1 that it has no handler for. So nobody tells the worker to stop, and in the end it is killed.
 */
import { readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { SHELLS } from './parent-watch.ts';

/** @param status - of process 1, as /proc has it; what a worker should know of it, or undefined */
export function adviceOnProcessOne(status = readStatus()): string | undefined {
  const name = field(status, 'Name');
  // One that blocks it waits for it in another way.
  const hears = ['SigCgt', 'SigBlk'].some((set) => (BigInt(`0x${field(status, set) || '0'}`) & TERM) !== 0n);
  if (!SHELLS.test(name) || hears) return undefined;
  return (
    `Process 1 of this container is a shell (${name}) that passes no signal on: when the container is stopped, this worker is not ` +
    'told, and is killed with the tasks that it runs. In the script that starts it write `exec celeriac worker`'
  );
}

const TERM = 1n << BigInt(constants.signals.SIGTERM - 1);

function field(status: string, name: string): string {
  return new RegExp(`^${name}:\\s+(\\S+)`, 'mu').exec(status)?.[1] ?? '';
}

/** Known on Linux only. */
function readStatus(): string {
  try {
    return readFileSync('/proc/1/status', 'utf8');
  } catch {
    return '';
  }
}
