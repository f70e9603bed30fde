/*
 * The test runner: installs what is missing, builds, finds a Redis, runs the tests, and stops what it started. Only
 * long files are retried (second-try.mjs). The last line is always `N passed, N failed, N skipped`. The exit code is 0
 * only if tests ran and none failed.
 *
 * Usage: npm test -- [SUITE ...] [PATH ...] [-t NAME] [--long | --all] [--install-redis]
 *   SUITE   static, unit, golden, integration, compat, interop, conformance (default: all)
 *   PATH    a test file or folder, or a part of its path; other flags go to jest
 *   --long  the long tests instead of the quick ones, as `npm run test:long`; --all: both
 * With CI=true, a missing Python fails the run instead of skipping the interop suite.
 * Variables: CELERIAC_TEST_REDIS_URL (a server whose databases are empty), CELERIAC_PYTHON, CELERIAC_CACHE_DIR,
 * CELERIAC_BOOTSTRAP_SKIP (scripts/bootstrap/skip.mjs).
 */
import '../bootstrap/node-version.mjs';
import { delimiter, relative } from 'node:path';
import { build } from '../bootstrap/build.mjs';
import { withoutCelerySettings } from '../bootstrap/environment.mjs';
import { openLifetime } from '../bootstrap/lifetime.mjs';
import { BootstrapError, explain, log, secondsSince } from '../bootstrap/log.mjs';
import { runConformanceInTests } from '../conformance/in-tests.mjs';
import { ensureNodeModules } from '../bootstrap/node-modules.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { ensureOlderCelery, ensurePython } from '../bootstrap/python.mjs';
import { putOnPath } from '../bootstrap/redis/redis-path.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';
import { readArguments, suiteOf } from './arguments.mjs';
import { writeDurations } from './durations.mjs';
import { describeSlowest, testFilesOf } from './files.mjs';
import { FILES_AT_ONCE, runJest } from './jest-run.mjs';
import { describeUnsteady, tallyOfUnsteady, tryAgain } from './second-try.mjs';
import { runStaticChecks } from './static-checks.mjs';
import { closingLine, isGood, NOTHING, sum } from './tally.mjs';
import { inPythonZone, NODE_ZONE } from './time-zones.mjs';

const startedAt = performance.now();
const lifetime = openLifetime();
const request = readArguments(process.argv.slice(2));

if (request.help) {
  process.stdout.write(
    'Usage: npm test -- [static|unit|golden|integration|compat|interop|conformance ...] [PATH ...] [-t NAME] [--long | --all]\n',
  );
} else {
  const tally = await runSuites().catch((/** @type {unknown} */ error) => {
    if (!lifetime.isStopping()) log.step('test', `FAILED  ${explain(error)}`);
    return { ...NOTHING, failed: 1 };
  });
  await lifetime.close();
  log.step('test', `done in ${secondsSince(startedAt)}`);
  process.stdout.write(`${closingLine(tally)}\n`);
  process.exitCode = isGood(tally) ? 0 : 1;
}

async function runSuites() {
  const wants = (/** @type {import('./arguments.mjs').Suite} */ suite) => request.suites.includes(suite);
  /** @type {import('./tally.mjs').Tally[]} */
  const tallies = [];
  const needsServer = wants('integration') || wants('compat') || wants('interop') || wants('conformance');
  const env = { ...withoutCelerySettings(process.env), TZ: NODE_ZONE };

  // A first run mostly waits for downloads, so Python's packages are installed concurrently with npm's and with the
  // tests that need no server.
  const installed = ensureNodeModules({ log });
  const serving = needsServer ? prepareServers(env, installed) : Promise.resolve({ missing: 'no suite wants it' });
  // Prevents an unhandled rejection. The error is reported where `serving` is awaited.
  const served = serving.catch(() => undefined);
  try {
    await installed;
    // The examples import the package by its name, so their types are those of the build.
    if (needsServer || wants('static')) await build({ log });
  } catch (error) {
    await served;
    throw error;
  }

  const checking = wants('static') ? runStaticChecks(log) : Promise.resolve(NOTHING);

  const { flags } = request;
  /** @type {Map<string, import('./journal.mjs').FileResult>} */
  const results = new Map();
  const jest = async (/** @type {import('./arguments.mjs').Suite[]} */ ...suites) => {
    const projects = suites.filter(wants);
    const files = projects.flatMap((suite) => testFilesOf(suite, request));
    if (files.length === 0) return;
    const startedAt = performance.now();
    try {
      for (const [file, result] of await runJest({ projects, files, flags, workers: FILES_AT_ONCE, env }))
        results.set(file, result);
      log.step('test', `${projects.join(', ')} took ${secondsSince(startedAt)}`);
    } catch (error) {
      log.step('test', `FAILED  ${explain(error)}`);
      tallies.push({ ...NOTHING, failed: 1 });
    }
  };

  await jest('unit', 'golden');
  const celery = await serving;
  const hasCelery = !('missing' in celery);
  if (wants('interop') && 'missing' in celery) {
    const skipped = testFilesOf('interop', request).length;
    log.step('test', `interop is skipped (${skipped} test files): ${celery.missing}`);
    tallies.push({ ...NOTHING, skipped });
  }
  const withServers = hasCelery ? jest('integration', 'compat', 'interop') : jest('integration', 'compat');
  // Celery's own suite runs concurrently, because it spends 90% of its time waiting.
  const conformance = wants('conformance')
    ? runConformanceInTests(celery, withServers)
    : Promise.resolve({ tally: NOTHING, unsteady: [] });
  await withServers;
  const celerys = await conformance;

  tallies.push(await checking);
  const { tally, unsteady } = await tryAgain(results, async (file) => {
    const name = relative(inRoot(), file);
    log.step('test', `again, alone: ${name}`);
    try {
      const alone = { projects: [suiteOf(name) ?? ''], files: [file], flags, workers: 1, env };
      return (await runJest(alone)).get(file);
    } catch (error) {
      log.step('test', explain(error));
      return undefined;
    }
  });
  for (const line of describeSlowest(results)) log.plain(line);
  // Flags may select only some tests of a file, which would distort its duration.
  if (flags.length === 0) writeDurations(results);
  const allUnsteady = [...celerys.unsteady, ...unsteady];
  for (const line of describeUnsteady(allUnsteady)) log.plain(line);
  return sum([...tallies, celerys.tally, tally, tallyOfUnsteady(allUnsteady)]);
}

/**
 * Finds or installs Celery and Redis, and adds their locations to `env`.
 *
 * @param {NodeJS.ProcessEnv} env
 * @param {Promise<void>} installed - the packages from npm, which some sources of Redis need
 * @returns {Promise<import('../bootstrap/python.mjs').RealCelery | { missing: string }>}
 */
async function prepareServers(env, installed) {
  const isCI = process.env.CI === 'true';
  const install = isCI || request.install;
  delete env.CELERIAC_TEST_PYTHON;
  delete env.CELERIAC_TEST_PYTHON_5_6;
  const celery = await ensurePython({ log, install, forTests: true });
  if ('missing' in celery) {
    if (isCI) throw new BootstrapError(`with CI=true the interop suite must run: ${celery.missing}`);
  } else {
    env.CELERIAC_TEST_PYTHON = inPythonZone(celery.python, 'today');
    const older = await ensureOlderCelery({ log });
    if ('missing' in older) log.step('python', `${older.missing}: what looks at both versions is skipped`);
    else env.CELERIAC_TEST_PYTHON_5_6 = inPythonZone(older.python, '5.6');
  }

  await installed;
  const redis = await startRedis({ log, install, urlFrom: 'CELERIAC_TEST_REDIS_URL', wholeServer: true });
  lifetime.defer(redis.stop);
  if (redis.binary === undefined) {
    env.CELERIAC_TEST_REDIS_URL = redis.url;
  } else {
    // Each test file starts its own servers. This one only proved that the binary works.
    await redis.stop();
    env.PATH = `${putOnPath(redis.binary, redis.libraryPath)}${delimiter}${process.env.PATH ?? ''}`;
  }
  return celery;
}
