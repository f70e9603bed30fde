/**
 * Linux's control groups: where the limits of a container, a pod or a service stand. Node.js reads some of them, but only those of the
 * innermost group, and no CPU quota before version 24.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path/posix';

const CGROUPS = '/sys/fs/cgroup';

export type ReadText = (path: string) => string | null;

export interface ControlGroup {
  readonly version: 1 | 2;
  /** The text of one of its files; '' where there is none. */
  readonly text: (file: string) => string;
}

/** The groups that hold this process for that controller, from its own to the outermost. */
export function controlGroups(controller: 'cpu' | 'memory', read: ReadText = readText): ControlGroup[] {
  return (read('/proc/self/cgroup') ?? '0::/').split('\n').flatMap((line) => {
    const [, controllers, path] = /^\d+:([^:]*):(.*)$/u.exec(line) ?? [];
    if (controllers === undefined || path === undefined) return [];
    const isUnified = controllers === '';
    if (!isUnified && !controllers.split(',').includes(controller)) return [];
    const mounts = isUnified ? [''] : [...new Set([controllers, controller])];
    return mounts.flatMap((mount) =>
      around(path).map((group): ControlGroup => ({
        version: isUnified ? 2 : 1,
        text: (file) => read(join(CGROUPS, mount, group, file))?.trim() ?? '',
      })),
    );
  });
}

/** The least that one of the groups allows; null: none of them has a limit. */
export function leastOf(limits: readonly (number | null)[]): number | null {
  const least = Math.min(...limits.filter((limit) => limit !== null));
  return Number.isFinite(least) ? least : null;
}

/** The group and those above it. In a container the path is often the host's, and only `/` is there. */
function around(path: string): string[] {
  const whole = join('/', path);
  return whole === '/' ? ['/'] : [whole, ...around(dirname(whole))];
}

function readText(path: string): string | null {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return null;
  }
}
