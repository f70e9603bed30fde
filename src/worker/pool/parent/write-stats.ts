import type { Child } from './child.ts';

/**
 * Returns the `writes` section of `inspect stats`: how many tasks were sent to each child. Counterpart:
 * human_write_stats in Celery's asynpool.
 */
export function writeStats(members: readonly Child[]): Readonly<Record<string, unknown>> {
  const counts = members.map(({ runCount }) => runCount).filter((count) => count > 0);
  const total = counts.reduce((sum, count) => sum + count, 0);
  const share = (count: number): string => (total === 0 ? 0 : count / total).toFixed(2);
  return {
    total,
    avg: share(counts.length === 0 ? 0 : total / counts.length),
    all: counts.map(share).join(', '),
    raw: counts.join(', '),
    strategy: 'fair',
    inqueues: { total: members.length, active: members.filter(({ busy }) => busy > 0).length },
  };
}
