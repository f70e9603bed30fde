/*
 * Retries failed long test files. A flaky failure is indistinguishable from a real race, so only files named
 * `*.long.test.ts` are retried. Such a file runs many processes alongside other files and can be starved of CPU, so if it fails, it runs
 * again alone. At most MAX_UNSTEADY files may pass that way, and each is listed with its first failure.
 */
import { relative } from 'node:path';
import { inRoot } from '../bootstrap/paths.mjs';
import { isLong } from './files.mjs';
import { NOTHING, sum } from './tally.mjs';

/**
 * @typedef {import('./journal.mjs').FileResult} FileResult
 * @typedef {{ file: string, failure: string }} Failure
 */

const MAX_UNSTEADY = 2;

/**
 * @param {ReadonlyMap<string, FileResult>} results of the first run
 * @param {(file: string) => Promise<FileResult | undefined>} runAlone
 * @returns {Promise<{ tally: import('./tally.mjs').Tally, unsteady: Failure[], failed: Failure[] }>}
 */
export async function tryAgain(results, runAlone) {
  /** @type {Failure[]} */
  const unsteady = [];
  /** @type {Failure[]} */
  const failed = [];
  const tallies = [];
  for (const [file, first] of results) {
    // If the second run has no result, the first failure stands.
    const last = first.tally.failed > 0 && isLong(file) ? ((await runAlone(file)) ?? first) : first;
    if (last.tally.failed > 0) failed.push({ file, failure: last.failure ?? 'no reason given' });
    else if (last !== first) unsteady.push({ file, failure: first.failure ?? 'no reason given' });
    tallies.push(last.tally);
  }
  return { tally: sum(tallies), unsteady, failed };
}

/**
 * Counts each unsteady file beyond MAX_UNSTEADY as one failed test.
 * @param {readonly Failure[]} unsteady
 */
export const tallyOfUnsteady = (unsteady) => ({ ...NOTHING, failed: Math.max(0, unsteady.length - MAX_UNSTEADY) });

/** @param {readonly Failure[]} unsteady */
export function describeUnsteady(unsteady) {
  if (unsteady.length === 0) return [];
  const verdict = unsteady.length > MAX_UNSTEADY ? ` The run fails, since at most ${MAX_UNSTEADY} may.` : '';
  return [
    `unsteady: ${unsteady.length} failed first and passed when run again, alone.${verdict} Their first failures:`,
    ...unsteady.flatMap(linesOf),
  ];
}

/**
 * Repeats the failures at the end of a run, because a long run's log is often read, or kept, only from its end.
 * @param {readonly Failure[]} failed
 */
export const describeFailed = (failed) =>
  failed.length === 0 ? [] : ['FAILED  these files, each with its first failure:', ...failed.flatMap(linesOf)];

/** @param {Failure} entry */
const linesOf = ({ file, failure }) => [
  `  ${relative(inRoot(), file)}`,
  ...failure.split('\n').map((line) => `      ${line}`.trimEnd()),
];
