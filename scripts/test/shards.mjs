/*
 * Divides a test run among machines, by the recorded durations. Each machine computes the same division. Jest's own
 * `--shard` would know nothing of the static checks and Celery's suite, which must run on exactly one machine.
 */
import { relative } from 'node:path';
import { BootstrapError } from '../bootstrap/log.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { distribute, readDurations } from './durations.mjs';

/** The load of the suites without test files, in the seconds of a file. */
const SUITE_SECONDS = { static: 120, conformance: 300 };

/** The assumed duration of a file that has no record: about the mean. */
const UNRECORDED_SECONDS = 15;

/**
 * @param {string} shard - as in `--shard=2/4`
 * @param {readonly string[]} parts - absolute paths of test files, and names of suites without files
 * @returns {string[]} the parts of this shard
 * @throws {BootstrapError} if `shard` is invalid
 */
export function shardOf(shard, parts) {
  const [index = 0, count = 0] = /^(\d{1,3})\/(\d{1,3})$/.exec(shard)?.slice(1).map(Number) ?? [];
  if (index < 1 || index > count)
    throw new BootstrapError(`--shard takes a number and the count of shards, such as 2/4, not "${shard}"`);
  /** @type {Record<string, number>} */
  const durations = { ...readDurations(), ...SUITE_SECONDS };
  const secondsOf = (/** @type {string} */ part) =>
    durations[part] ?? durations[relative(inRoot(), part)] ?? UNRECORDED_SECONDS;
  // Sorted, because the order of a folder's files differs between machines.
  return distribute(parts.toSorted(), count, secondsOf)[index - 1]?.items ?? [];
}
