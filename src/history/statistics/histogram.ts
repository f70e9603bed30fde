/**
 * A histogram of durations whose bins grow geometrically, as in DDSketch. Histograms can be added without losing
 * accuracy, and a few dozen bins cover a task's usual run times.
 */

/** The counts of the bins from `first` on. */
export interface Histogram {
  first: number;
  counts: number[];
}

/** The largest relative error of a quantile. */
export const ACCURACY = 0.05;

const GROWTH = (1 + ACCURACY) / (1 - ACCURACY);
/** The upper bound of bin 0. Run times are recorded with this precision. */
const MIN_SECONDS = 1e-4;

export function addDuration(histogram: Histogram, seconds: number): void {
  const first = seconds <= MIN_SECONDS ? 0 : Math.ceil(Math.log(seconds / MIN_SECONDS) / Math.log(GROWTH));
  addHistogram(histogram, { first, counts: [1] });
}

export function addHistogram(sum: Histogram, { first, counts }: Histogram): void {
  if (counts.length === 0) return;
  if (sum.counts.length === 0) sum.first = first;
  for (; sum.first > first; sum.first -= 1) sum.counts.unshift(0);
  const offset = first - sum.first;
  while (sum.counts.length < offset) sum.counts.push(0);
  for (let at = 0; at < counts.length; at += 1)
    sum.counts[offset + at] = (sum.counts[offset + at] ?? 0) + (counts[at] ?? 0);
}

/** Returns the duration in seconds that this share of the values does not exceed, or null if there are none. */
export function quantile({ first, counts }: Histogram, share: number): number | null {
  let rank = Math.ceil(share * counts.reduce((sum, count) => sum + count, 0));
  const at = counts.findIndex((count) => (rank -= count) <= 0);
  return at === -1 ? null : MIN_SECONDS * GROWTH ** (first + at) * (1 - ACCURACY);
}
