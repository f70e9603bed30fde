/*
 * Runs parts of the suite in concurrent pytest processes, since the tests mostly wait. Failed tests are retried once.
 */
import { log, secondsSince } from '../bootstrap/log.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { NODE_ZONE } from '../test/time-zones.mjs';
import { runPytest } from './pytest-run.mjs';
import { baselineOf, fetchSuite } from './suite.mjs';
import { countOutcomes, describe, judge } from './verdict.mjs';

export const CELERIAC = `TZ=${NODE_ZONE} exec ${process.execPath} ${inRoot('scripts', 'conformance', 'worker.mjs')}`;

/** The worker that the baselines were made with. */
export const PYTHON =
  'exec "$PYTHON" -m celery -A reference_app worker -P prefork -c "$WORKER_CONCURRENCY" -n "$WORKER_NODENAME" --without-mingle --without-gossip --without-heartbeat -E -l INFO';

/**
 * @param {{
 *   python: import('../bootstrap/python.mjs').RealCelery, parts: readonly (readonly string[])[], more?: readonly string[],
 *   worker?: string, others?: Promise<void>, newBackend?: () => Promise<string>,
 * }} request `parts`: lists of files or tests, one per pytest process. `others`: concurrent work that must finish
 *   before the retry. `newBackend`: creates a result backend for a run. The baselines were recorded with results in
 *   Redis, so a Python worker then runs the same tests at the same time, as the control
 * @returns {Promise<{ tally: import('../test/tally.mjs').Tally, unsteady: import('../test/second-try.mjs').Failure[] }>}
 */
export async function runConformance({ python, parts, more = [], worker = CELERIAC, others, newBackend }) {
  const version = python.versions.celery ?? '';
  const { excluded, baseline: recorded } = baselineOf(version);
  const tree = await fetchSuite(version);
  const suite = { tree, excluded, python: python.python, worker, ...(newBackend && { newBackend }) };
  const prefix = newBackend === undefined ? '' : 'database-';
  const startedAt = performance.now();
  const runParts = async (/** @type {string} */ name, /** @type {string} */ command) => {
    const runs = parts.map((tests, index) =>
      runPytest({ ...suite, worker: command }, { name: `${prefix}${name}-${index + 1}`, tests, more }),
    );
    return (await Promise.all(runs)).flat();
  };
  const [first, control] = await Promise.all([runParts('part', worker), newBackend && runParts('control', PYTHON)]);
  if (control !== undefined) {
    log.step('conform', `Python worker (control): ${countOutcomes(control)}`);
    log.step('conform', `celeriac worker, first try: ${countOutcomes(first)}`);
  }
  const baseline = control ?? recorded;
  const { lost } = judge(first, baseline);
  log.step('conform', `Celery ${version}'s own suite: ${first.length} tests took ${secondsSince(startedAt)}`);
  if (lost.length === 0) return { tally: judge(first, baseline).tally, unsteady: [] };

  await others;
  log.step('conform', `again, alone: ${lost.length} tests that failed`);
  const again = await runPytest(suite, { name: `${prefix}again`, tests: lost.map(({ test }) => test) });
  const second = judge(again, baseline);
  const isLost = new Set(second.lost.map(({ test }) => test));
  for (const result of second.lost) log.step('conform', `FAILED  ${describe(result)}`);
  const latest = new Map([...first, ...again].map((result) => [result.test, result]));
  return {
    tally: judge([...latest.values()], baseline).tally,
    unsteady: byFile(
      lost.filter(({ test }) => !isLost.has(test)),
      version,
    ),
  };
}

/**
 * Groups tests that passed on the second try by their file in Celery's suite.
 *
 * @param {readonly import('./suite.mjs').Result[]} results - of the first try
 * @param {string} version
 */
function byFile(results, version) {
  const fileOf = (/** @type {{ test: string }} */ { test }) => test.split('::')[0];
  return [...new Set(results.map(fileOf))].map((file) => ({
    file: `Celery ${version}: ${file}`,
    failure: results
      .filter((result) => fileOf(result) === file)
      .map(describe)
      .join('\n'),
  }));
}
