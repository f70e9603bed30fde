/**
 * Handles SIGTERM while a long-running command, such as `worker`, is still loading its modules. It has taken no
 * messages yet, so it exits immediately with code 0, as after a normal shutdown. Without a handler, Node.js would exit
 * with code 143, or ignore the signal if it runs as PID 1 in a container.
 */
import { EX_OK } from '../base/exit-codes.ts';
import { stopWithNpm } from './parent-watch.ts';

/** The commands that run until they are stopped. */
const SERVICES = ['worker', 'beat', 'manager', 'dev'];

const exitCleanly = (): void => process.exit(EX_OK);

/**
 * Guesses whether the command is a long-running service. This is only a heuristic, because it runs before the command
 * line is parsed.
 */
export function isService(argv: readonly string[]): boolean {
  return SERVICES.some((name) => argv.includes(name));
}

export function installEarlyStop(): void {
  process.on('SIGTERM', exitCleanly);
  stopWithNpm();
}

/** Removes the early SIGTERM handler. A command calls this after installing its own handler. */
export function removeEarlyStop(): void {
  process.off('SIGTERM', exitCleanly);
}
