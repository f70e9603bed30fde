/** Explains errors of the file system in plain words. */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';

const REASONS: Readonly<Record<string, string>> = {
  EISDIR: 'it is a folder, not a file',
  ENOTDIR: 'a file is in the place of a folder on this path',
  EEXIST: 'a file with this name exists',
  EACCES: 'this user lacks the permission',
  EROFS: 'the file system is read-only',
  ENOSPC: 'the disk is full',
  ELOOP: 'its symbolic links form a loop',
  ENAMETOOLONG: 'the name is too long',
};

/** Returns why a file operation failed, as a clause to follow "cannot read <path>: " or similar. */
export function fileErrorReason(error: unknown): string {
  const { code = '', path, message } = error as NodeJS.ErrnoException;
  if (code !== 'ENOENT') return REASONS[code] ?? message;
  const folder = dirname(path ?? '.');
  return existsSync(folder) ? 'it does not exist' : `the folder ${folder} does not exist`;
}
