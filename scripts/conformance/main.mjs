/*
 * `npm run test:conformance` runs Celery's own integration suite against a celeriac worker. The last line of output has
 * the same format as that of `npm test`.
 */
import '../bootstrap/node-version.mjs';
import { build } from '../bootstrap/build.mjs';
import { openLifetime } from '../bootstrap/lifetime.mjs';
import { BootstrapError, explain, log } from '../bootstrap/log.mjs';
import { ensureNodeModules } from '../bootstrap/node-modules.mjs';
import { ensureOlderCelery, ensurePython } from '../bootstrap/python.mjs';
import { cut } from './parts.mjs';
import { PYTHON, runConformance } from './run.mjs';
import { baselineOf } from './suite.mjs';
import { runWithPostgresql } from './with-postgresql.mjs';
import { describeUnsteady, tallyOfUnsteady } from '../test/second-try.mjs';
import { closingLine, isGood, sum } from '../test/tally.mjs';

const USAGE = `Usage: npm run test:conformance -- [--celery=5.6] [--python-worker | --postgresql] [FILE | TEST ...] [-- PYTEST-ARGUMENT ...]

Runs the integration tests of today's Celery with a celeriac worker, or those of Celery 5.6. Each test that passes with a
Python worker must pass; --python-worker shows which do. --postgresql keeps the results in db+postgresql, runs the
canvas tests by default, and compares with a Python worker that runs at the same time. Logs are in .cache/conformance.

Examples:
  npm run test:conformance
  npm run test:conformance -- test_tasks.py
  npm run test:conformance -- test_canvas.py -- -k chord
`;

const FLAGS = new Set(['--celery=5.6', '--python-worker', '--postgresql']);

const words = process.argv.slice(2);
const end = words.includes('--') ? words.indexOf('--') : words.length;
const own = words.slice(0, end);
const more = words.slice(end + 1);
const chosen = own.filter((word) => !word.startsWith('-'));

async function main() {
  const unknown = own.find((word) => word.startsWith('-') && !FLAGS.has(word));
  if (unknown !== undefined) {
    process.stdout.write(USAGE);
    return ['-h', '--help'].includes(unknown);
  }
  await ensureNodeModules({ log });
  await build({ log });
  const isOlder = own.includes('--celery=5.6');
  const python = isOlder ? await ensureOlderCelery({ log }) : await ensurePython({ log, forTests: true });
  if ('missing' in python) throw new BootstrapError(python.missing);
  const { baseline } = baselineOf(python.versions.celery ?? '');
  const files = [...new Set(baseline.map(({ test }) => test.split('::')[0] ?? ''))];
  // Tests that pytest's own arguments select are known only after collection, so they run as one part.
  const parts = chosen.length > 0 ? [chosen] : more.length > 0 ? [files] : cut(baseline, 2);
  const worker = own.includes('--python-worker') ? { worker: PYTHON } : {};
  const { tally, unsteady } = own.includes('--postgresql')
    ? await runWithPostgresql(python, chosen, more)
    : await runConformance({ python, parts, more, ...worker });
  for (const line of describeUnsteady(unsteady)) log.plain(line);
  const total = sum([tally, tallyOfUnsteady(unsteady)]);
  process.stdout.write(`${closingLine(total)}\n`);
  return isGood(total);
}

const lifetime = openLifetime();
const isFine = await main().catch((/** @type {unknown} */ error) => {
  if (!lifetime.isStopping()) log.step('conform', `FAILED  ${explain(error)}`);
  return false;
});
await lifetime.close();
process.exitCode = isFine ? 0 : 1;
