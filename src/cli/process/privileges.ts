/** Implements `--uid`, `--gid` and `--umask`. Counterpart: maybe_drop_privileges in celery/platforms.py, 5.6.3. */
import { execFileSync } from 'node:child_process';
import { CommandError, EX_FAILURE } from '../base/exit-codes.ts';

type InitGroups = (user: number | string, group: number | string) => void;

export interface Identity {
  /** A user name or numeric user id. */
  readonly uid?: string | undefined;
  /** A group name or numeric group id. Defaults to the user's primary group. */
  readonly gid?: string | undefined;
  readonly umask?: number | undefined;
}

/**
 * Sets the umask, and switches the process to the given user and group.
 *
 * @throws CommandError if the user or group does not exist, or the process is not permitted to switch.
 */
export function dropPrivileges({ uid, gid, umask }: Identity): void {
  if (umask !== undefined) process.umask(umask);
  if (uid === undefined && gid === undefined) return;
  const { setuid, setgid } = process;
  // `process.initgroups` is missing from Node's type definitions.
  const initgroups = Reflect.get(process, 'initgroups') as InitGroups | undefined;
  if (setuid === undefined || setgid === undefined || initgroups === undefined) {
    throw new CommandError(EX_FAILURE, 'Error: --uid and --gid are not possible on this system');
  }
  try {
    // Set the group first, because the process can no longer change it after dropping root.
    const group = gid ?? (uid === undefined ? undefined : primaryGroup(uid));
    if (group !== undefined) setgid(idOf(group));
    if (uid === undefined) return;
    if (group !== undefined) initgroups(idOf(uid), idOf(group));
    setuid(idOf(uid));
  } catch (cause) {
    if (cause instanceof CommandError) throw cause;
    const identity = `user ${uid ?? '-'}, group ${gid ?? '-'}`;
    throw new CommandError(EX_FAILURE, `Error: cannot become ${identity}: ${(cause as Error).message}`, { cause });
  }
  if (Number(uid) !== 0 && uid !== 'root' && canBeRoot(setuid)) {
    throw new CommandError(EX_FAILURE, 'Error: could become root again after dropping privileges');
  }
}

function idOf(given: string): number | string {
  return /^\d+$/u.test(given) ? Number(given) : given;
}

/** Returns the user's primary group id. It runs the standard `id` command, because Node.js does not expose getpwnam. */
function primaryGroup(uid: string): string {
  try {
    return execFileSync('id', ['-g', '--', uid], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim();
  } catch (cause) {
    throw new CommandError(EX_FAILURE, `Error: User does not exist: ${uid}`, { cause });
  }
}

function canBeRoot(setuid: (id: number) => void): boolean {
  try {
    setuid(0);
    return true;
  } catch {
    return false;
  }
}
