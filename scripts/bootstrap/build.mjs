/*
 * The full build: tsc checks src and emits the declarations, then scripts/build/main.mjs writes dist. The build is
 * skipped if the sources are unchanged, because npm runs it whenever a project installs this folder. Tests do that
 * while other tests start workers from dist.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DECLARATIONS } from '../build/declarations.mjs';
import { BootstrapError, secondsSince } from './log.mjs';
import { withLock } from './lock.mjs';
import { inCache, inRoot, TSC } from './paths.mjs';
import { CommandError, run } from './run.mjs';

const SOURCES = ['src', 'scripts/build', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];

/** The fingerprint of the sources of dist. scripts/build/main.mjs removes it, like every file that it did not write. */
const FINGERPRINT = inRoot('dist', '.fingerprint');

/** @param {{ log: import('./log.mjs').Log }} options */
export async function build({ log }) {
  const startedAt = performance.now();
  await withLock(inCache('build.lock'), async () => {
    const fingerprint = fingerprintOfSources();
    if (isBuildCurrent(fingerprint)) return;
    await compile(log);
    await run(process.execPath, [inRoot('scripts', 'build', 'main.mjs')]);
    writeFileSync(FINGERPRINT, fingerprint);
  });
  log.step('build', `dist/ is built (${secondsSince(startedAt)})`);
}

/** Returns true if dist was built from the present sources. Writes nothing, so it works in a read-only checkout. */
export function isBuildCurrent(fingerprint = fingerprintOfSources()) {
  return existsSync(FINGERPRINT) && readFileSync(FINGERPRINT, 'utf8') === fingerprint;
}

function fingerprintOfSources() {
  const hash = createHash('sha256');
  const add = (/** @type {string} */ path) => {
    const stats = statSync(inRoot(path), { throwIfNoEntry: false });
    if (stats?.isDirectory()) for (const name of readdirSync(inRoot(path)).sort()) add(join(path, name));
    else if (stats) hash.update(`${path}\0${stats.size}\0`).update(readFileSync(inRoot(path)));
  };
  SOURCES.forEach(add);
  return hash.digest('hex');
}

/** @param {import('./log.mjs').Log} log */
async function compile(log) {
  const state = join(DECLARATIONS, 'build.tsbuildinfo');
  // prettier-ignore
  const args = [
    TSC, '--project', inRoot('tsconfig.build.json'),
    '--outDir', DECLARATIONS, '--incremental', '--tsBuildInfoFile', state,
  ];
  try {
    await run(process.execPath, args, { cwd: inRoot(), stillDoing: { topic: 'build', text: 'still compiling', log } });
  } catch (error) {
    // Discards the incremental state, so that the next run does not treat the failed build as up to date.
    rmSync(state, { force: true });
    if (!(error instanceof CommandError)) throw error;
    throw new BootstrapError(`the build failed:\n${error.stdout.trim() || error.message}`);
  }
}
