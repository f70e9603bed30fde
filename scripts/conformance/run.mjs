/* The suite, or parts of it, in runs of pytest side by side: most of their time they wait. What fails gets a second try. */
import { log, secondsSince } from '../bootstrap/log.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { NODE_ZONE } from '../test/time-zones.mjs';
import { runPytest } from './pytest-run.mjs';
import { baselineOf, fetchSuite } from './suite.mjs';
import { describe, judge } from './verdict.mjs';

export const CELERIAC = `TZ=${NODE_ZONE} exec ${process.execPath} ${inRoot('scripts', 'conformance', 'worker.mjs')}`;

/** The worker that the baselines were made with. */
export const PYTHON =
  'exec "$PYTHON" -m celery -A reference_app worker -P prefork -c "$WORKER_CONCURRENCY" -n "$WORKER_NODENAME" --without-mingle --without-gossip --without-heartbeat -E -l INFO';

/**
 * @param {{
 *   python: import('../bootstrap/python.mjs').RealCelery, parts: readonly (readonly string[])[], more?: readonly string[],
 *   worker?: string, others?: Promise<void>,
 * }} request `parts`: files or tests; each part is a run of its own. `others`: what runs beside them, and is over before a
 *   second try
 * @returns {Promise<{ tally: import('../test/tally.mjs').Tally, unsteady: import('../test/second-try.mjs').Unsteady[] }>}
 */
export async function runConformance({ python, parts, more = [], worker = CELERIAC, others }) {
  const version = python.versions.celery ?? '';
  const { excluded, baseline } = baselineOf(version);
  const suite = { tree: await fetchSuite(version), excluded, python: python.python, worker };
  const startedAt = performance.now();
  const runs = parts.map((tests, index) => runPytest(suite, { name: `part-${index + 1}`, tests, more }));
  const first = (await Promise.all(runs)).flat();
  const { lost } = judge(first, baseline);
  log.step('conform', `Celery ${version}'s own suite: ${first.length} tests took ${secondsSince(startedAt)}`);
  if (lost.length === 0) return { tally: judge(first, baseline).tally, unsteady: [] };

  await others;
  log.step('conform', `again, alone: ${lost.length} tests that failed`);
  const again = await runPytest(suite, { name: 'again', tests: lost.map(({ test }) => test) });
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
