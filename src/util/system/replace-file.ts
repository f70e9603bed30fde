import {
  chmodSync,
  chownSync,
  lstatSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, resolve } from 'node:path';

/**
 * Error codes after which the file is overwritten in place: the directory is not writable, the file belongs to another
 * user, or the file is a mount point (such as a single file mounted into a container).
 */
const IN_PLACE = new Set(['EACCES', 'EBUSY', 'EPERM', 'EROFS']);
/** Maximum number of symbolic links to follow, the same as on Linux. */
const MAX_LINKS = 40;

/**
 * Replaces a file atomically, so that readers see either the old or the new content, even after a power failure. A new
 * file is readable only by its owner, and an existing file keeps its owner and permissions. If the file cannot be
 * replaced, it is overwritten in place, which is not atomic.
 */
export function replaceFile(given: string, text: string): void {
  const path = resolveSymlinks(given);
  // The code below writes a temporary file and renames it over the target. That would replace a device or pipe such as
  // `/dev/null` with a regular file, so write to those directly.
  if (isSpecial(path)) {
    writeFileSync(path, text);
    return;
  }
  const old = statSync(path, { throwIfNoEntry: false });
  const temporary = `${path}.${process.pid}.tmp`;
  try {
    writeFileSync(temporary, text, { mode: 0o600, flush: true });
    if (old !== undefined) {
      chownSync(temporary, old.uid, old.gid);
      chmodSync(temporary, old.mode & 0o777);
    }
    renameSync(temporary, path);
  } catch (error) {
    rmSync(temporary, { force: true });
    if (old === undefined || !IN_PLACE.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
    writeFileSync(path, text);
  }
}

/** Follows symbolic links and returns the final path, even if the target does not exist yet. */
export function resolveSymlinks(path: string): string {
  let file = path;
  for (let links = 0; links < MAX_LINKS; links++) {
    if (lstatSync(file, { throwIfNoEntry: false })?.isSymbolicLink() !== true) return file;
    file = resolve(realpathSync(dirname(file)), readlinkSync(file));
  }
  return path;
}

/** Returns true for a device, pipe or socket, which must not be replaced or removed. */
export function isSpecial(path: string): boolean {
  const found = statSync(path, { throwIfNoEntry: false });
  return found !== undefined && !found.isFile() && !found.isDirectory();
}
