/*
 * Installs programs from conda-forge into the project's cache, with micromamba, mamba or conda. Needs no root.
 */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { inCache } from './paths.mjs';
import { run, which } from './run.mjs';

/**
 * @param {{ program: string, from: string, log: import('./log.mjs').Log }} options
 *   `from`: the package with its exact version, such as `valkey-server==9.1.0`
 * @returns {Promise<{ binary: string, origin: string }>}
 * @throws {Error} if the program cannot be installed
 */
export async function programFromConda({ program, from, log }) {
  const home = inCache('conda', from.replace('==', '-'));
  const binary = join(home, 'bin', program);
  const fetched = { binary, origin: `conda-forge's ${from}` };
  if (existsSync(binary)) return fetched;
  const installer = which('micromamba', 'mamba', 'conda');
  if (installer === undefined) {
    throw new Error(`for conda-forge's ${from} install micromamba, mamba or conda, and have it on the PATH`);
  }
  log.step('conda', `fetching ${from} from conda-forge`);
  mkdirSync(inCache('conda'), { recursive: true });
  const draft = mkdtempSync(`${home}-`);
  try {
    const folder = join(draft, 'environment');
    const args = ['--yes', '--quiet', '--override-channels', '--channel', 'conda-forge', '--prefix', folder, from];
    // By default, the installer caches packages in the user's home folder.
    const env = { ...process.env, CONDA_PKGS_DIRS: inCache('conda', 'packages') };
    await run(installer, ['create', ...args], { env, limitMs: 300_000 });
    if (!existsSync(join(folder, 'bin', program))) throw new Error(`${from} holds no ${program}`);
    rmSync(home, { recursive: true, force: true });
    renameSync(folder, home);
    return fetched;
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}
