/**
 * This command once more, as a process of its own: for --detach and --reload. It begins in the folder where this one is now,
 * and knows what it was started for, so that it does not do the same in turn.
 */
import { spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';

type Purpose = 'detach' | 'reload';

const VARIABLE = 'CELERIAC_STARTED_TO';

/** Undefined where somebody else started this process. */
export const startedTo = process.env[VARIABLE] as Purpose | undefined;
// What tasks start is not meant.
Reflect.deleteProperty(process.env, VARIABLE);

export function startAgain(purpose: Purpose, { env, ...options }: SpawnOptions, node = process.execPath): ChildProcess {
  // The new process inherits the file's variables, and may begin in a folder from which a relative path leads elsewhere.
  const words = process.argv
    .slice(1)
    .filter((word, at, all) => !/^--env-file(?:=|$)/u.test(word) && all[at - 1] !== '--env-file');
  return spawn(node, [...process.execArgv, ...words], {
    ...options,
    env: { ...process.env, ...env, [VARIABLE]: purpose },
  });
}
