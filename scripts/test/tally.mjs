/*
 * Sums test results across suites, and formats the summary line.
 */

/** @typedef {{ passed: number, failed: number, skipped: number }} Tally */

/** @type {Tally} */
export const NOTHING = { passed: 0, failed: 0, skipped: 0 };

/**
 * @param {readonly Tally[]} tallies
 * @returns {Tally}
 */
export const sum = (tallies) =>
  tallies.reduce(
    (total, { passed, failed, skipped }) => ({
      passed: total.passed + passed,
      failed: total.failed + failed,
      skipped: total.skipped + skipped,
    }),
    NOTHING,
  );

/** @param {Tally} tally */
export const closingLine = ({ passed, failed, skipped }) => `${passed} passed, ${failed} failed, ${skipped} skipped`;

/**
 * Describes how far a run has come.
 * @param {ReadonlyMap<string, { tally: Tally }>} results - of the files that have ended
 * @param {number} fileCount
 */
export const progressLine = (results, fileCount) =>
  `${results.size} of ${fileCount} files: ${closingLine(sum([...results.values()].map(({ tally }) => tally)))}`;

/**
 * Returns true if no test failed and at least one passed.
 * @param {Tally} tally
 */
export const isGood = ({ passed, failed }) => failed === 0 && passed > 0;

/**
 * Converts Jest's result for a file. A file that failed to load, or whose process died, counts as one failed test.
 * @param {{ numPassingTests: number, numFailingTests: number, numPendingTests: number, numTodoTests: number, testExecError?: unknown }} result
 * @returns {Tally}
 */
export const tallyOfFile = (result) => ({
  passed: result.numPassingTests,
  failed: result.numFailingTests + (result.testExecError ? 1 : 0),
  skipped: result.numPendingTests + result.numTodoTests,
});
