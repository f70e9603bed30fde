/**
 * Tracks whether this process has *programs*: child processes that its tasks have started. A platform that sends
 * SIGTERM to every process kills them too, and the failure of their task is then not its fault.
 */
import childProcess, { type ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { syncBuiltinESMExports } from 'node:module';

/** A platform signals one process after another, so a program may have died before this process gets its signal. */
const SIGNAL_LAG_MS = 1000;

/** Call it before the app is loaded. The returned function is true while a program runs, and shortly afterwards. */
export function watchPrograms(): () => boolean {
  // Other runtimes may not announce their programs.
  if ('bun' in process.versions || 'deno' in process.versions) return () => true;
  let [running, endedAt] = [0, -Infinity];
  const ended = (): void => {
    running -= 1;
    endedAt = performance.now();
  };
  subscribe('child_process', (message) => {
    running += 1;
    (message as { readonly process: ChildProcess }).process.once('close', ended);
  });
  // Node.js does not announce a synchronous call, so those functions are wrapped. A signal that comes during one is
  // noticed only once the event loop is free, so the program counts as running until then.
  const apply = (call: (...args: never[]) => unknown, self: unknown, args: unknown[]): unknown => {
    running += 1;
    setImmediate(ended);
    return Reflect.apply(call, self, args);
  };
  for (const name of ['spawnSync', 'execSync', 'execFileSync'] as const)
    Object.assign(childProcess, { [name]: new Proxy(childProcess[name], { apply }) });
  syncBuiltinESMExports();
  return () => running > 0 || performance.now() - endedAt < SIGNAL_LAG_MS;
}
