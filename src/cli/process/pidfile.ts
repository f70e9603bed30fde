/**
 * Manages the pidfile, which records the running process and prevents a second one from starting. Counterpart: Pidfile
 * and create_pidlock in celery/platforms.py, 5.6.3.
 *
 * Differs from Celery: a process that cannot be signaled (EPERM) is considered alive, not dead.
 */
import { linkSync, readFileSync, readlinkSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileErrorReason } from '../../util/system/file-errors.ts';
import { resolveSymlinks, isSpecial } from '../../util/system/replace-file.ts';
import { CommandError, EX_CANTCREAT } from '../base/exit-codes.ts';

export interface Pidfile {
  /** Removes the file if it still contains this process's PID. Idempotent. */
  release(): void;
}

/**
 * Creates the pidfile.
 *
 * @throws CommandError if the file belongs to a running process or cannot be written.
 */
export function acquirePidfile(given: string, pid = process.pid): Pidfile {
  const path = resolveSymlinks(resolve(given));
  assertPidfileAvailable(given, pid);
  // A special file such as `/dev/null` means that no pidfile is wanted.
  if (isSpecial(path)) return { release: () => undefined };
  write(path, pid);
  return {
    release: () => {
      if (readPid(path) === pid) rmSync(path, { force: true });
    },
  };
}

/**
 * Creates the pidfile and removes it when the process exits.
 *
 * @param path - the path of the pidfile. If undefined, the function does nothing.
 * @throws CommandError in the same cases as `acquirePidfile`.
 */
export function acquirePidfileUntilExit(path: string | undefined): void {
  if (path === undefined) return;
  const lock = acquirePidfile(path);
  process.on('exit', () => lock.release());
}

/**
 * Removes the pidfile if it is stale or corrupt.
 *
 * @throws CommandError if the file belongs to a running process.
 */
export function assertPidfileAvailable(given: string, pid = process.pid): void {
  const path = resolveSymlinks(resolve(given));
  const ownerPid = isSpecial(path) ? null : readPid(path);
  if (ownerPid === null) return;
  // Refuse to start if the file names another running process. If it names this process, an earlier run left it behind,
  // because a restarted container often gets the same PID.
  if (ownerPid !== 'broken' && ownerPid !== pid && isAlive(ownerPid)) {
    throw new CommandError(
      EX_CANTCREAT,
      `ERROR: Pidfile (${given}) already exists.\nSeems we're already running? (pid: ${ownerPid})`,
    );
  }
  process.stderr.write(
    ownerPid === 'broken' ? 'Broken pidfile found - Removing it.\n' : 'Stale pidfile exists - Removing it.\n',
  );
  removeStale(path, ownerPid, pid);
}

/**
 * Removes a stale pidfile. Several processes may do this concurrently, so the file is renamed first, and restored if it
 * turns out to be the new pidfile of another process.
 */
function removeStale(path: string, ownerPid: number | 'broken', pid: number): void {
  const renamedPath = `${path}.${pid}.old`;
  try {
    renameSync(path, renamedPath);
    if (readPid(renamedPath) !== ownerPid) linkSync(renamedPath, path);
    rmSync(renamedPath);
  } catch (cause) {
    rmSync(renamedPath, { force: true });
    // Another process may be starting at the same time. ENOENT means that it removed the stale file first, and EEXIST
    // that it has created its own pidfile. Neither is an error here.
    if (!['ENOENT', 'EEXIST'].includes(codeOf(cause))) throw unwritable(path, cause);
  }
}

function readPid(path: string): number | 'broken' | null {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null;
    throw new CommandError(EX_CANTCREAT, `ERROR: cannot read the pidfile ${path}: ${fileErrorReason(error)}`);
  }
  // Accept the PID only if a newline follows it. Without one, the write was interrupted and digits may be missing, so
  // the file counts as broken.
  const [, digits] = /^\s*(\d+)\s*\n/u.exec(text) ?? [];
  return digits === undefined || Number(digits) === 0 ? 'broken' : Number(digits);
}

/** On Linux, threads and processes share one range of ids, and `kill` accepts both. Only a process writes a pidfile. */
function isThread(id: number): boolean {
  try {
    // /proc shows other ids if it was mounted in another pid namespace.
    if (readlinkSync('/proc/self') !== String(process.pid)) return false;
    const [, owner = id] = /^Tgid:\s*(\d+)/mu.exec(readFileSync(`/proc/${id}/status`, 'latin1')) ?? [];
    return Number(owner) !== id;
  } catch {
    return false;
  }
}

function isAlive(pid: number): boolean {
  if (isThread(pid)) return false;
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return codeOf(error) === 'EPERM';
  }
}

/** Creates the pidfile atomically with a hard link. If several processes start at the same time, only one succeeds. */
function write(path: string, pid: number): void {
  const tempPath = `${path}.${pid}.new`;
  const text = `${pid}\n`;
  try {
    writeFileSync(tempPath, text, { mode: 0o644, flush: true });
    try {
      linkSync(tempPath, path);
    } catch (error) {
      if (codeOf(error) === 'EEXIST') throw error;
      // The file system does not support hard links, so fall back to an exclusive write.
      writeFileSync(path, text, { mode: 0o644, flag: 'wx' });
    }
  } catch (cause) {
    throw unwritable(path, cause);
  } finally {
    rmSync(tempPath, { force: true });
  }
}

function unwritable(path: string, cause: unknown): CommandError {
  const reason = codeOf(cause) === 'EEXIST' ? 'another process created it at the same time' : fileErrorReason(cause);
  return new CommandError(EX_CANTCREAT, `ERROR: cannot write the pidfile ${path}: ${reason}`, { cause });
}

function codeOf(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? '';
}
