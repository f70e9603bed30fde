/* Splits the suite into parts of about equal duration, using the test durations in the baseline. */

/** @typedef {import('./suite.mjs').Result} Result */

/** In seconds. Slower tests wait for something not to happen, and run only in `npm run test:conformance`. */
const LONG = 20;

/** The overhead per test, in seconds: between tests, the harness empties the queue and inspects the worker. */
const BETWEEN = 1;

/**
 * Assigns the longest tests first, each to the part with the least work so far.
 * @param {readonly Result[]} baseline
 * @param {number} count
 * @returns {string[][]} each part's test names, in the suite's order
 */
export function cut(baseline, count) {
  const parts = Array.from({ length: count }, () => ({ load: 0, tests: new Set() }));
  for (const { test, seconds } of baseline.toSorted((a, b) => b.seconds - a.seconds)) {
    const part = parts.reduce((least, other) => (other.load < least.load ? other : least));
    part.tests.add(test);
    part.load += seconds + BETWEEN;
  }
  return parts.map(({ tests }) => baseline.map(({ test }) => test).filter((test) => tests.has(test)));
}

/** @param {readonly Result[]} baseline */
export const withoutLong = (baseline) => baseline.filter(({ seconds }) => seconds <= LONG);
