/**
 * Stops the process when the npm or npx process that started it exits. They exit on SIGTERM without forwarding the
 * signal, which would leave a worker running as an orphan. This module polls the parent processes, and sends SIGTERM to
 * the current process when they change.
 */
import { readFileSync } from 'node:fs';
import { setInterval } from '../../util/async/timers.ts';
import { tryOr } from '../../util/values/try-or.ts';

const POLL_INTERVAL_MS = 1_000;
/** Matches the names of the shells that npm uses to run a command. */
export const SHELLS = /^(?:ba|da|a|z|k)?sh$|^busybox$/u;

/**
 * Environment variables that npm, pnpm and yarn set for their child processes. `--detach` removes them, so that a
 * background process outlives npm.
 */
export const NPM_VARIABLES = ['npm_command', 'npm_lifecycle_event'] as const;

export function isUnderNpm(env: NodeJS.ProcessEnv): boolean {
  return NPM_VARIABLES.some((name) => env[name] !== undefined);
}

export function stopWithNpm(env: NodeJS.ProcessEnv = process.env): void {
  if (!isUnderNpm(env)) return;
  const before = ancestorPids();
  const timer = setInterval(() => {
    if (ancestorPids() === before) return;
    clearInterval(timer);
    process.kill(process.pid, 'SIGTERM');
  }, POLL_INTERVAL_MS);
  timer.unref();
}

/**
 * Returns the PIDs of this process's ancestors, up to and including the first that is not a shell. The result changes
 * when one of them exits, because its child is reparented.
 */
function ancestorPids(): string {
  const pids = [process.ppid];
  for (;;) {
    // Only Linux has this file, which begins with a process's PID, name, state and parent.
    const stat = tryOr(() => readFileSync(`/proc/${pids.at(-1)}/stat`, 'utf8'), '');
    const [, name = '', parent] = /^\d+ \((.*)\) \S (\d+)/su.exec(stat) ?? [];
    if (!SHELLS.test(name)) return pids.join(' ');
    pids.push(Number(parent));
  }
}
