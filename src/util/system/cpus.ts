/**
 * Determines how many CPUs this process may use. That is limited by the CPU affinity mask, and by a container's CPU
 * quota. Counterpart: cpu_budget of celery/utils/sysinfo.py, 5.7.0.
 */
import { availableParallelism } from 'node:os';
import { controlGroups, minLimit, type ReadText } from './cgroups.ts';

/** Returns the number of usable CPUs. A fractional quota is rounded up, so that it can be fully used. */
export function usableCpus(read?: ReadText): number {
  const quota = cpuQuota(read);
  return quota === null ? availableParallelism() : Math.min(availableParallelism(), Math.max(1, Math.ceil(quota)));
}

/** Returns the smallest CPU quota of this process's cgroup and its ancestors, in CPUs, or null if there is none. */
export function cpuQuota(read?: ReadText): number | null {
  return minLimit(
    controlGroups('cpu', read).map(({ version, text }) =>
      quotaOf(version === 2 ? text('cpu.max') : `${text('cpu.cfs_quota_us')} ${text('cpu.cfs_period_us')}`),
    ),
  );
}

/** Parses a quota and period: `150000 100000` is 1.5 CPUs. `max` (cgroup v2) and `-1` (cgroup v1) mean no quota. */
function quotaOf(text: string): number | null {
  const [quota = NaN, period = NaN] = text.trim().split(/\s+/u).map(Number);
  return quota > 0 && period > 0 ? quota / period : null;
}
