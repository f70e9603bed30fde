/* Compares a run with the baseline: each test that passes with a Python worker must pass. */

/** @typedef {import('./suite.mjs').Result} Result */

const PASSED = new Set(['passed', 'xpassed']);

/**
 * A test that fails with a Python worker too, or is left out, counts as skipped.
 * @param {readonly Result[]} results
 * @param {readonly Result[]} baseline
 * @returns {{ tally: import('../test/tally.mjs').Tally, lost: Result[] }}
 */
export function judge(results, baseline) {
  const expected = new Map(baseline.map(({ test, outcome }) => [test, outcome]));
  const passed = results.filter(({ outcome }) => PASSED.has(outcome));
  const lost = results.filter(
    ({ test, outcome }) => !PASSED.has(outcome) && outcome !== 'skipped' && PASSED.has(expected.get(test) ?? 'passed'),
  );
  const skipped = results.length - passed.length - lost.length;
  return { tally: { passed: passed.length, failed: lost.length, skipped }, lost };
}

/** @param {Result} result */
export const describe = ({ test, outcome, note }) => `${test}  ${outcome}: ${note}`;

/**
 * Returns a summary such as "3 passed, 1 xfailed".
 * @param {readonly Result[]} results
 */
export function countOutcomes(results) {
  const outcomes = results.map(({ outcome }) => outcome);
  return [...new Set(outcomes.toSorted())]
    .map((outcome) => `${outcomes.filter((each) => each === outcome).length} ${outcome}`)
    .join(', ');
}
