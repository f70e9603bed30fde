/** The transport interface between the pool and a child, implemented for both processes and threads. */
import { exitStatus } from '../../../util/system/process-signals.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import type { Frame } from './frames.ts';

export interface ChildExit {
  readonly exitCode: number | null;
  /** The name of the signal that killed the child, or null if it exited by itself. */
  readonly signal: string | null;
  /** An explanation of the exit if one is known, such as an OOM kill or a spawn error. */
  readonly reason?: string;
  /** True if the thread exceeded its heap limit. */
  readonly isOutOfHeap?: boolean;
  /**
   * True if every message that the child sent before it exited was received. A task whose start it did not report has
   * then certainly not run.
   */
  readonly isReadToEnd?: boolean;
}

export interface LinkHandlers {
  readonly frame: (frame: Frame) => void;
  /** Called once when the child has exited, after its last frame. */
  readonly exit: (exit: ChildExit) => void;
}

export interface ChildLink {
  /**
   * The child's process id. Undefined if the child could not be started, in which case the `exit` handler is called
   * shortly afterwards.
   */
  readonly pid: number | undefined;
  send(frame: Frame): void;
  /** Forcibly stops the child, as far as the platform allows. */
  kill(signal: NodeJS.Signals): void;
}

export interface LaunchOptions {
  /** The child's name, such as `ForkPoolWorker-1`. */
  readonly name: string;
  /** The heap limit of a thread in MiB, or null for Node's default. */
  readonly heapMebibytes: number | null;
}

/**
 * Returns a stub link that only reports an exit. Used if a child cannot be created because the machine is out of
 * memory, processes or file descriptors.
 */
export function failedLaunch(error: unknown, { exit }: LinkHandlers): ChildLink {
  const reason = errorMessage(error);
  setImmediate(() => exit({ exitCode: null, signal: null, reason }));
  return { pid: undefined, send: () => undefined, kill: () => undefined };
}

/** Returns the reason why a child failed to start, with advice if the system ran out of threads or memory. */
export function startFailureReason(exit: ChildExit): string {
  const why = exit.reason ?? exitStatus(exit);
  if (exit.signal !== 'SIGABRT' && !/\b(?:EAGAIN|ENOMEM)\b/u.test(why)) return why;
  return `${why}: Node.js got too few threads or too little memory; raise their limits, such as \`ulimit -u\`, \`ulimit -v\`, and pids and memory of a container`;
}

export type Launch = (options: LaunchOptions, handlers: LinkHandlers) => ChildLink;
