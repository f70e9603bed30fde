/** Lets the Dockerfile of `celeriac init` build a project that installs celeriac from a tarball. This module does no I/O. */
import { posix } from 'node:path';
import type { PackageManager } from './package-manager.ts';
import { shellWord } from '../../util/values/shell-word.ts';

/** Returns the path of celeriac's tarball among the `dependencies` of a project. Yarn and Bun write it without `file:`. */
export function findTarball(dependencies: unknown): string | undefined {
  const { celeriac } = (dependencies ?? {}) as { readonly celeriac?: unknown };
  const [, path] = /^(?:file:)?([^:]+\.(?:tgz|tar\.gz))$/u.exec(String(celeriac)) ?? [];
  return path === undefined ? undefined : posix.normalize(path);
}

/** An absolute path also counts, because the project is in another folder in the image. */
const isOutsideProject = (path: string): boolean => /^(?:\.\.|~)?\//u.test(path);

/**
 * Returns the instruction that copies the tarball into the image. Its pattern also matches the next release. A tarball
 * outside the project is expected where {@link tarballAdvice} asks for it.
 */
export function copyInstruction(path: string): string {
  const folder = isOutsideProject(path) ? '.' : posix.dirname(path);
  const pattern = path.endsWith('.tgz') ? '*.tgz' : '*.tar.gz';
  return `COPY [${JSON.stringify(posix.join(folder, pattern))}, ${JSON.stringify(`${folder}/`)}]`;
}

/** Returns what the user must do before an image can be built, if anything. */
export function tarballAdvice(path: string, { add }: PackageManager): string | undefined {
  if (!isOutsideProject(path)) return undefined;
  const install = `${add} ${shellWord(`./${posix.basename(path)}`)}`;
  return `An image cannot install ${path}. To build one, copy that file into the project's folder, and run there: ${install}`;
}
