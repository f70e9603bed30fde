/* Splits the suite into parts of about equal duration, using the test durations in the baseline. */
import { distribute } from '../test/durations.mjs';

/** @typedef {import('./suite.mjs').Result} Result */

/** In seconds. Slower tests wait for something not to happen, and run only in `npm run test:conformance`. */
const LONG = 20;

/** The overhead per test, in seconds: between tests, the harness empties the queue and inspects the worker. */
const BETWEEN = 1;

/**
 * @param {readonly Result[]} baseline
 * @param {number} count
 * @returns {string[][]} each part's test names, in the suite's order
 */
export function cut(baseline, count) {
  return distribute(baseline, count, ({ seconds }) => seconds + BETWEEN).map(({ items }) =>
    baseline.filter((result) => items.includes(result)).map(({ test }) => test),
  );
}

/** @param {readonly Result[]} baseline */
export const withoutLong = (baseline) => baseline.filter(({ seconds }) => seconds <= LONG);
