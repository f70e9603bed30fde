/** Explains errors of the file system in plain words. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { ConfigError } from '../../errors.ts';
import { tryOr } from '../values/try-or.ts';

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

/**
 * Explains why Node.js could not parse a module or package.json, if the reason is UTF-16, which Windows PowerShell writes.
 *
 * @throws ConfigError if the file is UTF-16.
 */
export function rejectUtf16(file: string): void {
  // If the file is unreadable, its encoding is not the problem. The caller reports its own error.
  const start = tryOr(() => readFileSync(file).subarray(0, 4), undefined);
  // With or without a byte order mark, UTF-16 has a zero byte in its first ASCII character.
  if (start?.includes(0) === true)
    throw new ConfigError(`${file} is UTF-16, which Node.js does not read; save the file as UTF-8`);
}
