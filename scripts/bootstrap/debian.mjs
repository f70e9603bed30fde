/*
 * Unpacks programs from Debian packages into the project's cache. Needs no root and starts no services.
 */
import { existsSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { unpackPackages } from './apt.mjs';
import { inCache } from './paths.mjs';

/**
 * The folders below `folder` that hold shared libraries.
 * @param {string} folder
 * @returns {string[]}
 */
function libraryFolders(folder) {
  if (!existsSync(folder)) return [];
  const entries = readdirSync(folder).map((name) => join(folder, name));
  return [
    ...(entries.some((path) => path.includes('.so')) ? [folder] : []),
    ...entries.filter((path) => lstatSync(path).isDirectory()).flatMap(libraryFolders),
  ];
}

/**
 * @param {{
 *   program: string, packages: readonly [string, ...string[]], log: import('./log.mjs').Log,
 *   withDependencies?: boolean, again?: boolean, folder?: string,
 * }} options `again`: fetch even if it is cached; `folder`: the program's folder in the package
 * @returns {Promise<{ binary: string, libraryPath?: string, origin: string }>}
 * @throws {Error} if the program cannot be fetched
 */
export async function programFromDebian({
  program,
  packages,
  log,
  withDependencies = true,
  again = false,
  folder = 'usr/bin',
}) {
  const [name] = packages;
  const home = inCache('debian', name);
  const binary = join(home, folder, program);
  if (again || !existsSync(binary)) {
    log.step('apt', `fetching Debian's ${name} package (unpacked, not installed)`);
    mkdirSync(inCache('debian'), { recursive: true });
    const draft = mkdtempSync(`${home}-`);
    try {
      await unpackPackages(packages, draft, { log, withDependencies });
      rmSync(home, { recursive: true, force: true });
      renameSync(draft, home);
    } finally {
      rmSync(draft, { recursive: true, force: true });
    }
    if (!existsSync(binary)) throw new Error(`Debian's package holds no ${folder}/${program}`);
  }
  const libraries = ['usr/lib', 'lib'].flatMap((folder) => libraryFolders(join(home, folder)));
  return {
    binary,
    ...(libraries.length === 0 ? {} : { libraryPath: libraries.join(':') }),
    origin: `Debian's ${name} package`,
  };
}
