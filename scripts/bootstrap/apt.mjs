/*
 * Gets Debian packages. Without root, they are only unpacked, and apt's lists and downloads stay in the project's
 * cache. With root, they can be installed, without starting their services.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { withLock } from './lock.mjs';
import { inCache } from './paths.mjs';
import { run, which } from './run.mjs';

const LISTS_ARE_FRESH_MS = 24 * 3_600_000;

export const isRoot = () => process.getuid?.() === 0;

function requireApt() {
  if (!which('apt-get') || !which('dpkg')) throw new Error('this machine has no apt-get');
}

/** Returns the options that keep apt-get's state in the project's cache, so that it needs no root. */
const ownState = () => {
  const home = inCache('apt');
  for (const folder of ['lists/partial', 'archives/partial']) mkdirSync(join(home, folder), { recursive: true });
  return [
    ['Dir::State::lists', join(home, 'lists')],
    ['Dir::Cache', home],
    ['Dir::Cache::archives', join(home, 'archives')],
    // As root, apt would switch to its own user, which cannot write to the cache.
    ['APT::Sandbox::User', 'root'],
    // Skips several megabytes of translated package descriptions.
    ['Acquire::Languages', 'none'],
    ['Acquire::Retries', '2'],
    ['Debug::NoLocking', '1'],
  ].flatMap(([name, value]) => ['-o', `${name}=${value}`]);
};

const env = () => ({ ...process.env, DEBIAN_FRONTEND: 'noninteractive', LC_ALL: 'C' });

/** @param {import('./log.mjs').Log} log */
async function updateOwnLists(log) {
  const stamp = inCache('apt', 'updated');
  if (existsSync(stamp) && Date.now() - statSync(stamp).mtimeMs < LISTS_ARE_FRESH_MS) return;
  log.step('apt', "reading Debian's package lists into the project's cache");
  await run('apt-get', [...ownState(), '--quiet', 'update'], { env: env(), limitMs: 180_000 });
  writeFileSync(stamp, '');
}

/**
 * Returns the packages that an install would add: the requested ones and their dependencies, if they are missing.
 * @param {string} simulation the output of `apt-get --simulate install`
 */
export const packagesToInstall = (simulation) =>
  [...simulation.matchAll(/^Inst (\S+) /gm)].map((match) => /** @type {string} */ (match[1]));

/**
 * Downloads packages, optionally with their missing dependencies, and unpacks them into `target`.
 * @param {readonly string[]} packages
 * @param {string} target
 * @param {{ log: import('./log.mjs').Log, withDependencies: boolean }} options
 */
export async function unpackPackages(packages, target, { log, withDependencies }) {
  requireApt();
  await withLock(inCache('apt.lock'), () => updateOwnLists(log));
  const simulation = withDependencies
    ? await run('apt-get', [...ownState(), '--simulate', '--no-install-recommends', 'install', ...packages], {
        env: env(),
      })
    : { stdout: '' };
  const wanted = [...new Set([...packages, ...packagesToInstall(simulation.stdout)])];
  const downloads = mkdtempSync(inCache('apt', 'download-'));
  try {
    await run('apt-get', [...ownState(), '--quiet', 'download', ...wanted], {
      cwd: downloads,
      env: env(),
      limitMs: 300_000,
    });
    mkdirSync(target, { recursive: true });
    for (const file of readdirSync(downloads)) await run('dpkg', ['-x', join(downloads, file), target]);
  } finally {
    rmSync(downloads, { recursive: true, force: true });
  }
}

/**
 * Installs packages system-wide, which needs root. Starts no services: Debian would start a server on its default port,
 * which another program may need.
 * @param {readonly string[]} packages
 * @param {import('./log.mjs').Log} log
 */
export async function installPackages(packages, log) {
  requireApt();
  if (!isRoot()) throw new Error('apt-get install needs root');
  log.step('apt', `installing ${packages.join(', ')}`);
  const allowServices = forbidServices();
  try {
    // If the update fails, the old lists may still work.
    await run('apt-get', ['--quiet', 'update'], { env: env(), limitMs: 300_000 }).catch(() => undefined);
    // prettier-ignore
    const args = ['--quiet', '--yes', '--no-install-recommends', '-o', 'DPkg::Lock::Timeout=120', 'install', ...packages];
    await run('apt-get', args, { env: env(), limitMs: 600_000 });
  } finally {
    allowServices();
  }
}

/**
 * Blocks service starts with a policy-rc.d that exits with 101, and returns a function that removes it. An existing
 * policy file is left in effect.
 */
function forbidServices() {
  const policy = '/usr/sbin/policy-rc.d';
  if (existsSync(policy)) return () => undefined;
  writeFileSync(policy, '#!/bin/sh\nexit 101\n', { mode: 0o755 });
  const remove = () => rmSync(policy, { force: true });
  process.once('exit', remove);
  return () => {
    process.removeListener('exit', remove);
    remove();
  };
}
