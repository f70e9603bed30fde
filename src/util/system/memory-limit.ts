/** Reads the cgroup memory limit of this process, and the number of out-of-memory kills. */
import { controlGroups, minLimit, type ReadText } from './cgroups.ts';

/** Returns the smallest memory limit of this process's cgroup and its ancestors, in bytes, or null if there is none. */
export function memoryLimit(read?: ReadText): number | null {
  return minLimit(
    controlGroups('memory', read).flatMap(({ version, text }) => {
      if (version === 2) return [bytesOf(text('memory.max'))];
      // On ECS and Fargate the limit is on an ancestor that the container cannot see. Only `memory.stat` shows it.
      const [, inherited = ''] = /^hierarchical_memory_limit (\d+)$/mu.exec(text('memory.stat')) ?? [];
      return [bytesOf(text('memory.limit_in_bytes')), bytesOf(inherited)];
    }),
  );
}

/** Parses a limit. Returns null if there is none: cgroup v2 then says `max`, and cgroup v1 a number close to 2^63. */
function bytesOf(text: string): number | null {
  const bytes = Number(text);
  return bytes > 0 && bytes < Number.MAX_SAFE_INTEGER ? bytes : null;
}

/**
 * Returns the number of processes in this cgroup that the kernel's OOM killer has killed, or null if it is not
 * available.
 */
export function oomKillCount(read?: ReadText): number | null {
  for (const { version, text } of controlGroups('memory', read)) {
    const [, count] = /^oom_kill (\d+)$/mu.exec(text(version === 2 ? 'memory.events' : 'memory.oom_control')) ?? [];
    if (count !== undefined) return Number(count);
  }
  return null;
}
