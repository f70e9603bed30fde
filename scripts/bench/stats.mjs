/** Statistics for the report. It uses medians, so that one disturbed round does not skew a figure. */

/** @param {number[]} values */
export function median(values) {
  return percentile(values, 50);
}

/**
 * Interpolates linearly between the closest ranks. Returns NaN for an empty list.
 * @param {number[]} values
 * @param {number} percent 0 to 100
 */
export function percentile(values, percent) {
  if (values.length === 0) return Number.NaN;
  const sorted = [...values].sort((a, b) => a - b);
  const rank = ((sorted.length - 1) * percent) / 100;
  const below = Math.floor(rank);
  const above = Math.min(below + 1, sorted.length - 1);
  return sorted[below] + (sorted[above] - sorted[below]) * (rank - below);
}

/** Returns half the range as a percentage of the median, a measure of noise. */
export function spreadPercent(values) {
  if (values.length < 2) return 0;
  return ((Math.max(...values) - Math.min(...values)) / 2 / median(values)) * 100;
}
