/**
 * Reads Linux control groups (cgroups), which define the resource limits of a container, pod or service. Node.js reads
 * some of these limits itself, but only from the innermost group, and it ignores the CPU quota before version 24.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path/posix';
import { tryOr } from '../values/try-or.ts';

const CGROUPS = '/sys/fs/cgroup';

export type ReadText = (path: string) => string | null;

export interface ControlGroup {
  readonly version: 1 | 2;
  /** Returns the content of one of the group's files, or '' if the file does not exist. */
  readonly text: (file: string) => string;
}

/** Returns the cgroups that contain this process for the given controller, from the innermost to the outermost. */
export function controlGroups(controller: 'cpu' | 'memory', read: ReadText = readText): ControlGroup[] {
  return (read('/proc/self/cgroup') ?? '0::/').split('\n').flatMap((line) => {
    const [, controllers, path] = /^\d+:([^:]*):(.*)$/u.exec(line) ?? [];
    if (controllers === undefined || path === undefined) return [];
    const isUnified = controllers === '';
    if (!isUnified && !controllers.split(',').includes(controller)) return [];
    const mounts = isUnified ? [''] : [...new Set([controllers, controller])];
    return mounts.flatMap((mount) =>
      withAncestors(path).map((group): ControlGroup => ({
        version: isUnified ? 2 : 1,
        text: (file) => read(join(CGROUPS, mount, group, file))?.trim() ?? '',
      })),
    );
  });
}

/** Returns the smallest of the groups' limits, or null if no group has a limit. */
export function minLimit(limits: readonly (number | null)[]): number | null {
  const min = Math.min(...limits.filter((limit) => limit !== null));
  return Number.isFinite(min) ? min : null;
}

/**
 * Returns the path of a cgroup and of all its ancestors, up to `/`. Inside a container, /proc/self/cgroup often shows
 * the host's path, and the container's own limits are found only at `/`.
 */
function withAncestors(path: string): string[] {
  const whole = join('/', path);
  return whole === '/' ? ['/'] : [whole, ...withAncestors(dirname(whole))];
}

const readText: ReadText = (path) => tryOr(() => readFileSync(path, 'utf8'), null);
