/*
 * Runs `npm ci` if the installed packages do not match the lock file.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { withLock } from './lock.mjs';
import { BootstrapError, reasonOf, secondsSince } from './log.mjs';
import { inCache, inRoot } from './paths.mjs';
import { CommandError, run } from './run.mjs';

/** @typedef {{ packages?: Record<string, { version?: string, optional?: boolean, devOptional?: boolean, peer?: boolean }> }} Lock */

/**
 * Returns true if every package in the lock file is installed at its locked version. Optional and peer packages may be
 * missing, as those for other platforms always are.
 * @param {Lock} wanted package-lock.json
 * @param {Lock} installed node_modules/.package-lock.json, npm's record of what it installed
 */
export function isInstalled(wanted, installed) {
  return Object.entries(wanted.packages ?? {}).every(([path, entry]) => {
    if (path === '') return true;
    const present = installed.packages?.[path];
    if (!present) return entry.optional === true || entry.devOptional === true || entry.peer === true;
    return present.version === entry.version;
  });
}

/** @param {string} path */
const readLock = (path) => (/** @type {Lock} */ (existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {}));

/** @param {string} folder */
const isUpToDate = (folder) => {
  const note = join(folder, 'node_modules', '.package-lock.json');
  return existsSync(note) && isInstalled(readLock(join(folder, 'package-lock.json')), readLock(note));
};

/**
 * Extracts npm's error message, without the usage text that follows some errors.
 * @param {string} stderr
 */
export const npmProblem = (stderr) =>
  (stderr.split(/^npm error (?:Clean install a project|Usage:).*$/m)[0] ?? '')
    .split('\n')
    .map((line) => line.replace(/^npm error ?/, '').trimEnd())
    .filter((line) => line !== '' && !line.startsWith('npm warn'))
    .slice(0, 20)
    .join('\n');

/** Overrides what an outer npm passes on, as in `npm install --global ../celeriac` or `npm pack --dry-run`. */
const IN_FOLDER = ['--global=false', '--location=project', '--dry-run=false', '--package-lock'];

/** @param {{ log: import('./log.mjs').Log, folder?: string }} options `folder`: an example's; default: the checkout */
export async function ensureNodeModules({ log, folder = inRoot() }) {
  if (isUpToDate(folder)) return;
  const example = relative(inRoot(), folder);
  await withLock(
    inCache('npm.lock'),
    async () => {
      if (isUpToDate(folder)) return;
      const startedAt = performance.now();
      log.step('npm', `installing packages (npm ci${example && ` in ${example}`})`);
      try {
        // No package needs its install script. Two would compile optional C++, and `prepare` would build the checkout.
        // prettier-ignore
        await run('npm', ['ci', '--no-audit', '--no-fund', '--loglevel', 'error', '--ignore-scripts', ...IN_FOLDER], {
          cwd: folder,
          // With production settings, npm would omit the dev dependencies, including the compiler.
          env: { ...process.env, NODE_ENV: 'development', npm_config_omit: '' },
          limitMs: 1_200_000,
          stillDoing: { topic: 'npm', text: 'still installing', log },
        });
      } catch (error) {
        throw new BootstrapError(
          `npm ci failed:\n${npmProblem(error instanceof CommandError ? error.stderr : '') || reasonOf(error)}`,
        );
      }
      log.step('npm', `packages installed (${secondsSince(startedAt)})`);
    },
    { onWait: (pid) => log.step('npm', `waiting for process ${pid}, which installs packages`) },
  );
}
