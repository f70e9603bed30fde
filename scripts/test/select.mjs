/* Turns the arguments of `npm test` into a list of test files, and explains what `--changed` leaves out. */
import { existsSync } from 'node:fs';
import { inRoot } from '../bootstrap/paths.mjs';
import { SPEEDS } from './arguments.mjs';
import { testsOf } from './changed.mjs';
import { isLong, testFilesOf } from './files.mjs';

/**
 * @param {import('./arguments.mjs').TestRequest} request
 * @param {readonly string[] | undefined} changed - the changed files, if only their tests are wanted
 * @param {import('../bootstrap/log.mjs').Log} log
 * @returns {string[]} absolute paths
 */
export function selectFiles({ suites, speeds, paths }, changed, log) {
  if (changed === undefined) return suites.flatMap((suite) => testFilesOf(suite, { speeds, paths }));
  const tests = suites.flatMap((suite) => testFilesOf(suite, { speeds: SPEEDS, paths }));
  const found = changed.map((path) => ({ path, tests: testsOf(path, tests) }));
  const untested = found.filter(({ path, tests }) => tests.length === 0 && existsSync(inRoot(path)));
  if (untested.length > 0) log.step('test', `no test is selected by ${untested.map(({ path }) => path).join(', ')}`);

  const related = [...new Set(found.flatMap(({ tests }) => tests))];
  const selected = related.filter(
    (test) => speeds.includes(isLong(test) ? 'long' : 'quick') || changed.some((path) => inRoot(path) === test),
  );
  const more = related.length - selected.length;
  if (more > 0) log.step('test', `--all would also run ${more} related ${more === 1 ? 'file' : 'files'}`);
  return selected;
}
