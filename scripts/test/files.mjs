/*
 * Selects the test files to run, and lists the slowest ones.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { inRoot } from '../bootstrap/paths.mjs';
import { suiteOf } from './arguments.mjs';

/** @param {string} list - a file in `test`, with the names of test files by topic */
const readList = (list) =>
  Object.values(
    /** @type {Record<string, string[]>} */ (JSON.parse(readFileSync(inRoot('test', list), 'utf8'))),
  ).flatMap((names) => names.map((name) => inRoot('test', `${name}.test.ts`)));

/** The files with servers that `npm test` runs: a few short ones for each feature. */
export const QUICK_WITH_SERVERS = readList('quick.json');

/** The slow checks of parts that seldom change, which only `npm run test:release` runs. */
export const RELEASE_ONLY = readList('release.json');

/** @param {string} file */
export const isLong = (file) => /\.long\.test\.[jt]s$/.test(file);

/** @param {string} file */
export const needsServers = (file) => !['unit', 'golden'].includes(suiteOf(relative(inRoot(), file)) ?? '');

/**
 * Returns the command that runs the file: `npm test` (quick), `npm run test:long`, or only `npm run test:release`.
 * @param {string} file
 * @returns {import('./arguments.mjs').Speed}
 */
export function speedOf(file) {
  if (RELEASE_ONLY.includes(file)) return 'release';
  return (needsServers(file) ? QUICK_WITH_SERVERS.includes(file) : !isLong(file)) ? 'quick' : 'long';
}

/**
 * @param {string} suite
 * @param {{ speeds: readonly import('./arguments.mjs').Speed[], paths: readonly string[] }} request
 *   `paths`: patterns, as jest reads them
 * @returns {string[]} absolute paths
 */
export function testFilesOf(suite, { speeds, paths }) {
  const folder = inRoot('test', suite);
  if (!existsSync(folder)) return [];
  const patterns = paths.map((path) => new RegExp(path.replace(/^\.\//, ''), 'i'));
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((name) => join(folder, name))
    .filter((file) => file.endsWith('.test.ts') && speeds.includes(speedOf(file)))
    .filter((file) => patterns.length === 0 || patterns.some((pattern) => pattern.test(file)));
}

/** @param {ReadonlyMap<string, import('./journal.mjs').FileResult>} results */
export function describeSlowest(results, count = 10) {
  const slowest = [...results]
    .map(([file, { seconds = 0, cpuSeconds }]) => ({ name: relative(inRoot(), file), seconds, cpuSeconds }))
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, count);
  if (slowest.length < 2) return [];
  const lines = slowest.map(({ name, seconds, cpuSeconds }) => {
    const cpu = cpuSeconds === undefined ? '' : ` (${cpuSeconds.toFixed(0)} s of CPU)`;
    return `${seconds.toFixed(0).padStart(6)} s  ${name}${cpu}`;
  });
  return ['the slowest files:', ...lines];
}
