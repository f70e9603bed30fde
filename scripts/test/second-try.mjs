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
 * @typedef {{ file: string, failure: string }} Unsteady
 */

const MAX_UNSTEADY = 2;

/**
 * @param {ReadonlyMap<string, FileResult>} results of the first run
 * @param {(file: string) => Promise<FileResult | undefined>} runAlone
 * @returns {Promise<{ tally: import('./tally.mjs').Tally, unsteady: Unsteady[] }>}
 */
export async function tryAgain(results, runAlone) {
  /** @type {Unsteady[]} */
  const unsteady = [];
  const tallies = [];
  for (const [file, first] of results) {
    if (first.tally.failed === 0 || !isLong(file)) {
      tallies.push(first.tally);
      continue;
    }
    // If the second run has no result, the first failure stands.
    const { tally } = (await runAlone(file)) ?? first;
    if (tally.failed === 0) unsteady.push({ file, failure: first.failure ?? 'no reason given' });
    tallies.push(tally);
  }
  return { tally: sum(tallies), unsteady };
}

/**
 * Counts each unsteady file beyond MAX_UNSTEADY as one failed test.
 * @param {readonly Unsteady[]} unsteady
 */
export const tallyOfUnsteady = (unsteady) => ({ ...NOTHING, failed: Math.max(0, unsteady.length - MAX_UNSTEADY) });

/** @param {readonly Unsteady[]} unsteady */
export function describeUnsteady(unsteady) {
  if (unsteady.length === 0) return [];
  const verdict = unsteady.length > MAX_UNSTEADY ? ` The run fails, since at most ${MAX_UNSTEADY} may.` : '';
  return [
    `unsteady: ${unsteady.length} failed first and passed when run again, alone.${verdict} Their first failures:`,
    ...unsteady.flatMap(({ file, failure }) => [
      `  ${relative(inRoot(), file)}`,
      ...failure.split('\n').map((line) => `      ${line}`.trimEnd()),
    ]),
  ];
}
