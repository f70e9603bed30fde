/**
 * Runs the current command again in a new process, for `--detach` and `--reload`. The new process starts in the current
 * working directory. An environment variable records why it was started, so that it does not respawn itself again.
 */
import { spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';

type RespawnReason = 'detach' | 'reload';

const VARIABLE = 'CELERIAC_STARTED_TO';

/** The reason this process was respawned, or undefined if it was started normally. */
export const respawnReason = process.env[VARIABLE] as RespawnReason | undefined;
// Delete the variable after reading it. Otherwise a `celeriac` command that a task spawns would inherit it, and would
// wrongly consider itself respawned.
Reflect.deleteProperty(process.env, VARIABLE);

interface RespawnOptions extends SpawnOptions {
  /** The arguments of `celeriac`. @defaultValue those of this process */
  readonly args?: readonly string[] | undefined;
}

export function respawn(
  purpose: RespawnReason,
  { args = process.argv.slice(2), env, ...options }: RespawnOptions,
  node = process.execPath,
): ChildProcess {
  // Remove `--env-file <path>` from the arguments. The new process inherits the file's variables anyway, and might not
  // find a relative path, because `--workdir` may have changed the directory since the file was read.
  const kept = args.filter((word, at, all) => !/^--env-file(?:=|$)/u.test(word) && all[at - 1] !== '--env-file');
  return spawn(node, [...process.execArgv, ...process.argv.slice(1, 2), ...kept], {
    ...options,
    env: { ...process.env, ...env, [VARIABLE]: purpose },
  });
}
