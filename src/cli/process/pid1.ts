/**
 * Detects a shell that runs as PID 1 in a container. `docker stop` and Kubernetes send SIGTERM only to PID 1, and the
 * kernel drops the signal if PID 1 has no handler for it. The worker then never shuts down gracefully, and is
 * eventually killed.
 */
import { readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { tryOr } from '../../util/values/try-or.ts';
import { SHELLS } from './parent-watch.ts';

/**
 * Returns a warning if PID 1 is a shell that does not handle SIGTERM, or undefined otherwise.
 *
 * @param status - the content of /proc/1/status, which is empty on systems other than Linux
 */
export function pid1Warning(status = tryOr(() => readFileSync('/proc/1/status', 'utf8'), '')): string | undefined {
  const name = field(status, 'Name');
  // Check SIGTERM's bit in two signal masks: SigCgt (signals with a handler) and SigBlk (blocked signals). The kernel
  // does not drop a blocked signal, and the process can fetch it with a call such as sigwait.
  const handlesTerm = ['SigCgt', 'SigBlk'].some((set) => (BigInt(`0x${field(status, set) || '0'}`) & TERM) !== 0n);
  if (!SHELLS.test(name) || handlesTerm) return undefined;
  return (
    `Process 1 of this container is a shell (${name}) that does not forward signals: when the container is stopped, this worker is not ` +
    'notified, and is killed with its running tasks. In the start script, use `exec celeriac worker`'
  );
}

const TERM = 1n << BigInt(constants.signals.SIGTERM - 1);

function field(status: string, name: string): string {
  return new RegExp(`^${name}:\\s+(\\S+)`, 'mu').exec(status)?.[1] ?? '';
}
