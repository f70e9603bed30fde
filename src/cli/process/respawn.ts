/**
 * Runs the current command again in a new process, for `--detach` and `--reload`. The new process starts in the current
 * working directory. An environment variable records why it was started, so that it does not respawn itself again.
 */
import { spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';

type RespawnReason = 'detach' | 'reload';

const VARIABLE = 'CELERIAC_STARTED_TO';

/** The reason this process was respawned, or undefined if it was started normally. */
export const respawnReason = process.env[VARIABLE] as RespawnReason | undefined;
// Delete the variable, so that processes spawned by tasks do not inherit it.
Reflect.deleteProperty(process.env, VARIABLE);

export function respawn(
  purpose: RespawnReason,
  { env, ...options }: SpawnOptions,
  node = process.execPath,
): ChildProcess {
  // Drop `--env-file`. The new process already inherits the file's variables, and a relative path may resolve
  // differently after `--workdir`.
  const args = process.argv
    .slice(1)
    .filter((word, at, all) => !/^--env-file(?:=|$)/u.test(word) && all[at - 1] !== '--env-file');
  return spawn(node, [...process.execArgv, ...args], {
    ...options,
    env: { ...process.env, ...env, [VARIABLE]: purpose },
  });
}
