/*
 * Selects the test files to run, and lists the slowest ones.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { inRoot } from '../bootstrap/paths.mjs';
import { suiteOf } from './arguments.mjs';

/** The files with servers that `npm test` runs. test/quick.json lists a few short ones for each feature. */
export const QUICK_WITH_SERVERS = Object.values(
  /** @type {Record<string, string[]>} */ (JSON.parse(readFileSync(inRoot('test', 'quick.json'), 'utf8'))),
).flatMap((names) => names.map((name) => inRoot('test', `${name}.test.ts`)));

/** @param {string} file */
export const isLong = (file) => /\.long\.test\.[jt]s$/.test(file);

/** @param {string} file */
export const needsServers = (file) => !['unit', 'golden'].includes(suiteOf(relative(inRoot(), file)) ?? '');

/**
 * Returns true if `npm test` runs the file. `npm run test:long` runs all others.
 * @param {string} file
 */
export const isQuick = (file) => (needsServers(file) ? QUICK_WITH_SERVERS.includes(file) : !isLong(file));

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
    .filter((file) => file.endsWith('.test.ts') && speeds.includes(isQuick(file) ? 'quick' : 'long'))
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
