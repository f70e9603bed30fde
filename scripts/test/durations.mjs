/*
 * Tracks how long each test file takes. test/durations.json has the recorded seconds. The runner starts the slowest
 * files first, and a unit test checks their sum against the time budgets. Each run writes an updated copy to the cache.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, relative } from 'node:path';
import { inCache, inRoot } from '../bootstrap/paths.mjs';

const RECORDED = inRoot('test', 'durations.json');
const MEASURED = inCache('test', 'durations.json');

/**
 * @param {string} [path]
 * @returns {Record<string, number>} seconds by the file's path in the checkout
 */
export const readDurations = (path = RECORDED) => JSON.parse(readFileSync(path, 'utf8'));

/**
 * Adds the durations of the files that passed to those of earlier runs, and drops files that no longer exist.
 *
 * @param {ReadonlyMap<string, import('./journal.mjs').FileResult>} results
 * @param {string} [path]
 */
export function writeDurations(results, path = MEASURED) {
  const durations = { ...readDurations(), ...(existsSync(path) ? readDurations(path) : {}) };
  for (const [file, { seconds, tally }] of results) {
    if (seconds !== undefined && tally.failed === 0) durations[relative(inRoot(), file)] = Number(seconds.toFixed(1));
  }
  const current = Object.entries(durations).filter(([file]) => existsSync(inRoot(file)));
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${JSON.stringify(Object.fromEntries(current.sort()), null, 2)}\n`);
}

/**
 * Assigns the slowest items first, each to the group with the least work so far.
 *
 * @template T
 * @param {readonly T[]} items
 * @param {number} count - of the groups
 * @param {(item: T) => number} secondsOf
 * @returns {{ seconds: number, items: T[] }[]}
 */
export function distribute(items, count, secondsOf) {
  const groups = Array.from({ length: count }, () => ({ seconds: 0, items: /** @type {T[]} */ ([]) }));
  for (const item of items.toSorted((a, b) => secondsOf(b) - secondsOf(a))) {
    const group = groups.reduce((least, other) => (other.seconds < least.seconds ? other : least));
    group.items.push(item);
    group.seconds += secondsOf(item);
  }
  return groups;
}

/**
 * Estimates the wall time of running files slowest first.
 *
 * @param {readonly number[]} seconds - of each file
 * @param {number} workers - how many files run at once
 */
export const estimateWallTime = (seconds, workers) =>
  Math.max(...distribute(seconds, workers, (each) => each).map((group) => group.seconds));

/** Jest's `testSequencer`. The slowest files start first, so that no run ends with one slow file and idle cores. */
export default class SlowestFirst {
  /** @param {{ path: string }[]} tests */
  sort(tests) {
    const durations = readDurations();
    // A file without a record may be slow.
    const secondsOf = (/** @type {{ path: string }} */ { path }) => durations[relative(inRoot(), path)] ?? 3600;
    return tests.toSorted((a, b) => secondsOf(b) - secondsOf(a));
  }

  cacheResults() {}
}
