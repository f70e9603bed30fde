/*
 * Runs Celery's integration suite beside the test files, in four concurrent parts, since its tests mostly wait.
 * `npm run test:long` runs only the first part, which has tests of every file.
 */
import { explain, log } from '../bootstrap/log.mjs';
import { NOTHING } from '../test/tally.mjs';
import { cut, withoutLong } from './parts.mjs';
import { runConformance } from './run.mjs';
import { baselineOf, hasBaseline } from './suite.mjs';

/**
 * @param {import('../bootstrap/python.mjs').RealCelery | { missing: string }} python
 * @param {Promise<void>} others - resolves when the concurrent test suites have finished
 * @param {{ whole: boolean }} options
 * @returns {ReturnType<typeof runConformance>}
 */
export async function runConformanceInTests(python, others, { whole }) {
  const version = 'missing' in python ? '' : (python.versions.celery ?? '');
  const missing = 'missing' in python ? python.missing : hasBaseline(version) ? undefined : `no baseline of ${version}`;
  if ('missing' in python || missing !== undefined) {
    log.step('conform', `skipped: ${missing}`);
    return { tally: { ...NOTHING, skipped: 1 }, unsteady: [] };
  }
  const parts = cut(withoutLong(baselineOf(version).baseline), 4).slice(0, whole ? undefined : 1);
  try {
    return await runConformance({ python, parts, others });
  } catch (error) {
    log.step('conform', `FAILED  ${explain(error)}`);
    return { tally: { ...NOTHING, failed: 1 }, unsteady: [] };
  }
}
