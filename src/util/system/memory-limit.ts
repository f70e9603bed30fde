/** The memory that the control groups of this process allow it, and whether the kernel has killed for it. */
import { controlGroups, leastOf, type ReadText } from './cgroups.ts';

/** In bytes, the least of this process's group and those around it; null: there is no limit. */
export function memoryLimit(read?: ReadText): number | null {
  return leastOf(
    controlGroups('memory', read).map(({ version, text }) => {
      const bytes = Number(text(version === 2 ? 'memory.max' : 'memory.limit_in_bytes') || NaN);
      // Version 1 has a number for no limit: the largest multiple of a page.
      return bytes > 0 && bytes < Number.MAX_SAFE_INTEGER ? bytes : null;
    }),
  );
}

/** How many processes of its own group the kernel has killed because memory had run out; null: nobody knows. */
export function killedForMemory(read?: ReadText): number | null {
  for (const { version, text } of controlGroups('memory', read)) {
    const [, count] = /^oom_kill (\d+)$/mu.exec(text(version === 2 ? 'memory.events' : 'memory.oom_control')) ?? [];
    if (count !== undefined) return Number(count);
  }
  return null;
}
