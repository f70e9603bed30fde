/*
 * Selects the test files to run, and lists the slowest ones.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { inRoot } from '../bootstrap/paths.mjs';

/** @param {string} file */
export const isLong = (file) => /\.long\.test\.[jt]s$/.test(file);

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
    .filter((name) => name.endsWith('.test.ts') && speeds.includes(isLong(name) ? 'long' : 'quick'))
    .map((name) => join(folder, name))
    .filter((file) => patterns.length === 0 || patterns.some((pattern) => pattern.test(file)));
}

/** @param {ReadonlyMap<string, import('./journal.mjs').FileResult>} results */
export function describeSlowest(results, count = 10) {
  const slowest = [...results]
    .map(([file, { seconds = 0 }]) => ({ name: relative(inRoot(), file), seconds }))
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, count);
  if (slowest.length < 2) return [];
  return ['the slowest files:', ...slowest.map(({ name, seconds }) => `${seconds.toFixed(0).padStart(6)} s  ${name}`)];
}
