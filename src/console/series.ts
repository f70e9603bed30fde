/** Calculations on the values of charts. Null is an unknown value. */

type Values = readonly (number | null)[];

/** An axis has at least this many points, so that it has a scale even for a single value. */
const MIN_POINTS = 6;
const RISE_FACTOR = 2;

/** Returns the index at which a time axis starts: that of the first known value of any line. */
export function axisStart(lines: readonly Values[]): number {
  const [points = []] = lines;
  const first = points.findIndex((_value, at) => lines.some((values) => values[at] !== null));
  return Math.max(0, Math.min(first, points.length - MIN_POINTS));
}

/** A sparkline spans at least this share of its largest value, so that noise does not look like a trend. */
const MIN_SPAN = 0.4;

/** Returns the values from the first known to the last known one, and the range that a sparkline gives them. */
export function fitted(all: Values): { values: Values; low: number; high: number } {
  const isKnown = (value: number | null): value is number => value !== null;
  const values = all.slice(all.findIndex(isKnown), all.findLastIndex(isKnown) + 1);
  const known = values.filter(isKnown);
  const [min, max] = [Math.min(...known), Math.max(0, ...known)];
  if (max === 0) return { values, low: 0, high: 1 };
  const margin = Math.max(0, MIN_SPAN * max - (max - min)) / 2;
  return { values, low: min - margin, high: max + margin };
}

/** Finds the first point from which all values are at least twice the median of those before it. */
export function lastingRise(values: Values): { at: number; before: number } | null {
  const known = values.flatMap((value, at) => (value === null ? [] : { value, at }));
  for (const [index, { at }] of known.entries()) {
    const before = known.slice(0, index).sort((a, b) => a.value - b.value)[Math.floor(index / 2)]?.value;
    if (before && known.slice(index).every(({ value }) => value >= RISE_FACTOR * before)) return { at, before };
  }
  return null;
}
