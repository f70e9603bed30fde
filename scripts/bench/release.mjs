/**
 * Builds the previous release from the git history with that release's own build script, so that it is bundled the way
 * its users got it. That script installs the packages of the release's lock file. Through a link to the checkout's
 * node_modules, its `npm ci` would delete the checkout's packages.
 */
import { cpSync, existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { withLock } from '../bootstrap/lock.mjs';
import { inCache } from '../bootstrap/paths.mjs';
import { run } from '../bootstrap/run.mjs';
import { projectRoot, workers } from './places.mjs';

/** The release that the current code is compared with. */
export const RELEASE = '07ac3038';
export const releaseRoot = inCache('bench', RELEASE);

const SOURCES = ['src', 'scripts', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];

/**
 * Builds the release unless it is cached. Rejects if the history lacks it, as in a shallow clone or a tarball.
 * @param {{ log: import('../bootstrap/log.mjs').Log }} options
 */
export function buildRelease({ log }) {
  return withLock(inCache(`bench-${RELEASE}.lock`), async () => {
    // The build writes this file last.
    if (!existsSync(join(releaseRoot, 'dist', '.fingerprint'))) {
      await checkOut();
      log.step('bench', `building ${RELEASE} (first run only)`);
      await run(process.execPath, [join(releaseRoot, 'scripts', 'build', 'prepare.mjs')], {
        cwd: releaseRoot,
        env: { ...process.env, CELERIAC_CACHE_DIR: join(releaseRoot, '.cache') },
      });
    }
    // The apps import dist/ by a relative path, so this copy runs the current tasks on the release.
    cpSync(workers, join(releaseRoot, 'scripts', 'bench', 'workers'), { recursive: true });
  });
}

async function checkOut() {
  await run('git', ['cat-file', '-e', `${RELEASE}^{commit}`], { cwd: projectRoot }).catch((error) => {
    throw new Error(`the git history does not contain ${RELEASE}; use a full clone to compare with it`, {
      cause: error,
    });
  });
  rmSync(releaseRoot, { recursive: true, force: true });
  mkdirSync(releaseRoot, { recursive: true });
  const archive = join(releaseRoot, 'sources.tar');
  await run('git', ['archive', '--output', archive, RELEASE, ...SOURCES], { cwd: projectRoot });
  await run('tar', ['xf', archive], { cwd: releaseRoot });
  rmSync(archive);
}
