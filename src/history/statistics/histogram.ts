/**
 * A histogram of durations whose bins grow geometrically, as in DDSketch. Histograms can be added without losing
 * accuracy, and a few dozen bins cover a task's usual run times.
 */

/** The count of each bin that is not empty. */
export type Histogram = Map<number, number>;

/** The largest relative error of a quantile. */
export const ACCURACY = 0.05;

const GROWTH = (1 + ACCURACY) / (1 - ACCURACY);
/** The upper bound of bin 0. Run times are recorded with this precision. */
const MIN_SECONDS = 1e-4;

export function binOf(seconds: number): number {
  return seconds <= MIN_SECONDS ? 0 : Math.ceil(Math.log(seconds / MIN_SECONDS) / Math.log(GROWTH));
}

export function addToBin(histogram: Histogram, bin: number, count: number): void {
  histogram.set(bin, (histogram.get(bin) ?? 0) + count);
}

/** Returns the duration in seconds that this share of the values does not exceed, or null if there are none. */
export function quantile(histogram: Histogram, share: number): number | null {
  const bins = sortedBins(histogram);
  let rank = Math.ceil(share * bins.reduce((sum, [, count]) => sum + count, 0));
  for (const [bin, count] of bins) {
    rank -= count;
    if (rank <= 0) return MIN_SECONDS * GROWTH ** bin * (1 - ACCURACY);
  }
  return null;
}

/** Returns each bin as its distance from the bin before, followed by its count. Small numbers compress well. */
export function encodeHistogram(histogram: Histogram): number[] {
  return sortedBins(histogram).flatMap(([bin, count], at, bins) => [bin - (bins[at - 1]?.[0] ?? 0), count]);
}

export function decodeHistogram(numbers: readonly number[]): Histogram {
  const histogram: Histogram = new Map();
  for (let at = 0, bin = 0; at < numbers.length; at += 2)
    histogram.set((bin += numbers[at] ?? 0), numbers[at + 1] ?? 0);
  return histogram;
}

function sortedBins(histogram: Histogram): [bin: number, count: number][] {
  return [...histogram].sort(([a], [b]) => a - b);
}
