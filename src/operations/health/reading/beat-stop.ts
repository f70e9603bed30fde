/** Finds out since when beat has been stopped, which distinguishes an outage from a restart. */
import type { ScheduleOverview } from '../../../beat/overview.ts';
import type { BeatReport } from '../../../beat/reports.ts';
import type { Symptoms } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

/** @param previous - the reading before. A missing lock of redbeat has no time, so it counts from when it was first seen */
export function beatStoppedSince(
  { entries }: ScheduleOverview,
  reports: readonly BeatReport[],
  previous: Symptoms | undefined,
  nowMs: number,
): number {
  const names = new Set(entries.flatMap(({ name, source }) => (source === 'settings' ? name : [])));
  const stopped = reports.filter((report) => !report.isRunning && report.entries.some(({ name }) => names.has(name)));
  // Beat may have run between two readings that are far apart.
  const isContinuous = previous !== undefined && nowMs - previous.nowMs <= THRESHOLDS.readingGapMs;
  if (stopped.length > 0) return Math.min(...stopped.map(({ reportedAt }) => reportedAt));
  return (isContinuous ? previous.beatStoppedSinceMs : undefined) ?? nowMs;
}
