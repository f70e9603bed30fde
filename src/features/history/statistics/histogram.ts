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
  const at = quantileIndex(counts, 0, share);
  return at === -1 ? null : secondsOf(first + at);
}

/** Returns the index of the count in which a quantile lies, or -1 if there is none. The counts begin at index `start`. */
export function quantileIndex(counts: ArrayLike<number>, start: number, share: number): number {
  let total = 0;
  for (let at = start; at < counts.length; at += 1) total += counts[at] as number;
  let rank = Math.ceil(share * total);
  for (let at = start; at < counts.length; at += 1) if ((rank -= counts[at] as number) <= 0) return at;
  return -1;
}

/** Returns the duration that stands for a bin. */
export function secondsOf(bin: number): number {
  return MIN_SECONDS * GROWTH ** bin * (1 - ACCURACY);
}
