/**
 * How many CPUs this process may use: Node 20 knows of its CPU mask, but not of the quota that containers have. Counterpart:
 * cpu_budget of celery/utils/sysinfo.py, 5.7.0.
 */
import { availableParallelism } from 'node:os';
import { controlGroups, leastOf, type ReadText } from './cgroups.ts';

/** A part of a CPU counts as one, so that a quota is used up. */
export function usableCpus(read?: ReadText): number {
  const quota = cpuQuota(read);
  return quota === null ? availableParallelism() : Math.min(availableParallelism(), Math.max(1, Math.ceil(quota)));
}

/** The least quota of this process's control group and those around it, in CPUs; null: there is none. */
export function cpuQuota(read?: ReadText): number | null {
  return leastOf(
    controlGroups('cpu', read).map(({ version, text }) =>
      quotaOf(version === 2 ? text('cpu.max') : `${text('cpu.cfs_quota_us')} ${text('cpu.cfs_period_us')}`),
    ),
  );
}

/** `150000 100000` is one and a half; `max` (version 2) and `-1` (version 1) stand for no quota. */
function quotaOf(text: string): number | null {
  const [quota = NaN, period = NaN] = text.trim().split(/\s+/u).map(Number);
  return quota > 0 && period > 0 ? quota / period : null;
}
