/**
 * Checks at startup that the worker can open enough file descriptors. Running out later would be hard to diagnose,
 * because failing to open a socket looks like a Redis outage.
 */
import { closeSync, openSync } from 'node:fs';
import { ConfigError } from '../../../errors.ts';

/**
 * File descriptors that the worker itself needs: for Redis connections, its keep-alive (lease) thread, and spawning a
 * process, which briefly needs both ends of its sockets and a pipe.
 */
const WORKER_DESCRIPTORS = 22;
/**
 * File descriptors that the worker process needs per child, by pool type. A thread needs extra ones while it loads
 * modules.
 */
const DESCRIPTORS_PER_CHILD = { async: 0, solo: 0, prefork: 2, threads: 4 + 4 } as const;

export const TOO_FEW_DESCRIPTORS =
  'raise the limit of open files: `ulimit -n`, in systemd LimitNOFILE=, in Docker --ulimit nofile=';

/** @throws ConfigError if this process cannot open enough file descriptors for the pool. */
export function requireDescriptors(pool: keyof typeof DESCRIPTORS_PER_CHILD, children: number): void {
  const needed = WORKER_DESCRIPTORS + DESCRIPTORS_PER_CHILD[pool] * children;
  const opened: number[] = [];
  try {
    while (opened.length < needed) opened.push(openSync(process.execPath, 'r'));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'EMFILE' && code !== 'ENFILE') return;
    const size = children === 0 ? '' : ` with ${children} ${pool === 'threads' ? 'threads' : 'processes'}`;
    throw new ConfigError(
      `pool ${pool}${size} needs ${needed} more files and sockets, and this process can open only ${opened.length}: ` +
        TOO_FEW_DESCRIPTORS,
    );
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
  }
}
