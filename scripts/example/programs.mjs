/*
 * Provides the programs that examples need besides Node.js and Python, from the PATH or from Debian's packages.
 */
import { programFromDebian } from '../bootstrap/debian.mjs';
import { withLock } from '../bootstrap/lock.mjs';
import { BootstrapError, reasonOf } from '../bootstrap/log.mjs';
import { inCache } from '../bootstrap/paths.mjs';
import { writeLauncher } from '../bootstrap/launcher.mjs';
import { which } from '../bootstrap/run.mjs';

/** Each program is in the Debian package of the same name. */
export const PROGRAMS = /** @type {const} */ (['ffmpeg']);

/**
 * @param {ReadonlyArray<(typeof PROGRAMS)[number]>} names
 * @param {import('../bootstrap/log.mjs').Log} log
 * @returns {Promise<string[]>} folders to add to the PATH; empty if all programs are installed
 * @throws {BootstrapError} if a program cannot be fetched
 */
export async function programFolders(names, log) {
  const missing = names.filter((name) => which(name) === undefined);
  const folder = inCache('example', 'programs');
  for (const program of missing) {
    try {
      const fetch = () => programFromDebian({ program, packages: [program], log });
      writeLauncher(folder, program, await withLock(inCache(`${program}.lock`), fetch));
    } catch (error) {
      throw new BootstrapError(`the example needs ${program}: install it (${reasonOf(error)})`);
    }
  }
  return missing.length === 0 ? [] : [folder];
}
