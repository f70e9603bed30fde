/*
 * The test runner: installs what is missing, builds, finds a Redis, runs the tests, and stops what it started. The last
 * line is always `N passed, N failed, N skipped`. The exit code is 0 only if tests ran and none failed, or if
 * `--changed` has found nothing to test.
 *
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
import { changedFiles } from './changed.mjs';
import { writeDurations } from './durations.mjs';
import { describeSlowest, needsServers } from './files.mjs';
import { celeriesOf } from './imports.mjs';
import { runJest } from './jest-run.mjs';
import { FILES_AT_ONCE, MAX_FILES_AT_ONCE } from './pacing.mjs';
import { describeFailed, describeUnsteady, tallyOfUnsteady, tryAgain } from './second-try.mjs';
import { selectFiles } from './select.mjs';
import { shardOf } from './shards.mjs';
import { runStaticChecks } from './static-checks.mjs';
import { closingLine, isGood, NOTHING, progressLine, sum } from './tally.mjs';
import { inPythonZone, NODE_ZONE } from './time-zones.mjs';
import { watch } from './watch.mjs';

const USAGE = `Usage: npm test -- [SUITE ...] [PATH ...] [-t NAME] [--changed] [--watch] [--long | --all | --release] [--shard N/M] [--install-redis]
  SUITE      static, unit, golden, integration, compat, interop or conformance
  PATH       a test file or folder, or a part of its path
  -t NAME    the tests whose names match. Other flags go to Jest too
  --changed  the tests of the files that differ from main
  --watch    repeats --changed, or the given tests, after each change
  --long     the further tests of continuous integration; --all: both
  --release  every test, with all releases, databases, package managers and seeds
  --shard    part N of M parts of about equal duration, for M machines
`;

const PROGRESS_MS = 10_000;

const startedAt = performance.now();
const lifetime = openLifetime();
const words = process.argv.slice(2);
const request = readArguments(words);
const isCI = process.env.CI === 'true';
const mayInstall = isCI || request.install;

const suiteOfFile = (/** @type {string} */ file) => suiteOf(relative(inRoot(), file)) ?? '';

if (request.help) {
  process.stdout.write(USAGE);
} else if (request.watch) {
  const once = [...words.filter((word) => word !== '--watch'), ...(request.changed ? ['--changed'] : [])];
  await watch([import.meta.filename, ...once], { checkout: inRoot(), log, lifetime }).catch(reportFailure);
} else {
  const tally = await runSuites().catch(reportFailure);
  await lifetime.close();
  log.step('test', `done in ${secondsSince(startedAt)}`);
  process.stdout.write(`${closingLine(tally)}\n`);
  process.exitCode = isGood(tally) || (request.changed && tally.failed === 0) ? 0 : 1;
}

/** @param {unknown} error */
function reportFailure(error) {
  if (!lifetime.isStopping()) log.step('test', `FAILED  ${explain(error)}`);
  process.exitCode = 1;
  return { ...NOTHING, failed: 1 };
}

/** Returns the test files to run, and the suites that have no files. */
async function selectWork() {
  const selected = selectFiles(request, request.changed ? await changedFiles() : undefined, log);
  const others = request.suites.filter((suite) => suite === 'static' || suite === 'conformance');
  if (request.shard === undefined) return { selected, others };
  const own = new Set(shardOf(request.shard, [...selected, ...others]));
  return { selected: selected.filter((file) => own.has(file)), others: others.filter((suite) => own.has(suite)) };
}

async function runSuites() {
  const { selected, others } = await selectWork();
  const wants = (/** @type {'static' | 'conformance'} */ suite) => others.includes(suite);
  log.step('test', [`${selected.length} test ${selected.length === 1 ? 'file' : 'files'}`, ...others].join(', '));
  if (selected.length === 0 && others.length === 0) return NOTHING;

  /** @type {import('./tally.mjs').Tally[]} */
  const tallies = [];
  const needsRedis = selected.some(needsServers) || wants('conformance');
  const env = { ...withoutCelerySettings(process.env), TZ: NODE_ZONE, CELERIAC_TEST_RELEASE: String(request.release) };

  // A first run mostly waits for downloads, so Python's packages are installed concurrently with npm's.
  const installed = ensureNodeModules({ log });
  // The examples import the package by its name, so their types are those of the build.
  const built = installed.then(() => (needsRedis || wants('static') ? build({ log }) : undefined));
  const python = preparePython(env, selected, wants('conformance'));
  // Both Python and Redis may fall back to apt, which cannot run twice at once.
  const redis = Promise.all([installed, python]).then(() => (needsRedis ? prepareRedis(env) : undefined));
  const prepared = [built, python, redis];
  // The checks use the time in which the tests wait.
  const checking = built.then(
    () => (wants('static') ? runStaticChecks(log, { lowPriority: selected.length > 0 }) : NOTHING),
    () => NOTHING,
  );
  // Waits for all steps before it reports a failure, so that none starts a server after the cleanup.
  await Promise.allSettled(prepared);
  await Promise.all(prepared);

  const celery = await python;
  const files = selected.filter((file) => suiteOfFile(file) !== 'interop' || !('missing' in celery));
  if ('missing' in celery && files.length < selected.length) {
    const skipped = selected.length - files.length;
    log.step('test', `interop is skipped (${skipped} test files): ${celery.missing}`);
    tallies.push({ ...NOTHING, skipped });
  }

  const { flags } = request;
  const running = runFiles(files, env).catch((/** @type {unknown} */ error) => {
    tallies.push(reportFailure(error));
    return new Map();
  });
  // Celery's own suite runs concurrently, because it spends 90% of its time waiting.
  const celerys = wants('conformance')
    ? await runConformanceInTests(
        celery,
        running.then(() => undefined),
        { whole: request.release },
      )
    : { tally: NOTHING, unsteady: [] };
  const results = await running;

  const checked = await checking;
  const { tally, unsteady, failed } = await tryAgain(results, async (file) => {
    const name = relative(inRoot(), file);
    log.step('test', `again, alone: ${name}`);
    try {
      const alone = { projects: [suiteOfFile(file)], files: [file], flags, workers: 1, env };
      return (await runJest(alone)).get(file);
    } catch (error) {
      log.step('test', explain(error));
      return undefined;
    }
  });
  for (const line of describeSlowest(results)) log.plain(line);
  // Flags may select fewer tests of a file, and a release runs more. Either would distort its duration.
  if (flags.length === 0 && !request.release) writeDurations(results);
  const allUnsteady = [...celerys.unsteady, ...unsteady];
  for (const line of [...describeUnsteady(allUnsteady), ...describeFailed(failed)]) log.plain(line);
  if (checked.failed > 0) log.plain('FAILED  static checks. `npm test -- static` repeats them.');
  if (celerys.tally.failed > 0)
    log.plain("FAILED  tests of Celery's own suite. See the lines that start with [conform].");
  return sum([...tallies, checked, celerys.tally, tally, tallyOfUnsteady(allUnsteady)]);
}

/**
 * Runs the files of all suites in one Jest process, so that those which compute fill the waits of the others.
 *
 * @param {readonly string[]} files
 * @param {NodeJS.ProcessEnv} env
 * @returns {Promise<Map<string, import('./journal.mjs').FileResult>>}
 */
async function runFiles(files, env) {
  if (files.length === 0) return new Map();
  const jestStartedAt = performance.now();
  let reportedAt = jestStartedAt;
  // The quick tests keep the cores busy anyway.
  const paced = request.speeds.includes('long');
  const results = await runJest({
    projects: [...new Set(files.map(suiteOfFile))],
    files,
    flags: request.flags,
    workers: paced ? MAX_FILES_AT_ONCE : FILES_AT_ONCE,
    paced,
    env,
    onProgress: (ended) => {
      if (performance.now() - reportedAt < PROGRESS_MS) return;
      reportedAt = performance.now();
      log.step('test', `${progressLine(ended, files.length)} (${secondsSince(startedAt)})`);
    },
  });
  log.step('test', `the test files took ${secondsSince(jestStartedAt)}`);
  return results;
}

/**
 * Finds or installs the versions of Celery that the tests need, and adds their locations to `env`.
 *
 * @param {NodeJS.ProcessEnv} env
 * @param {readonly string[]} files
 * @param {boolean} withConformance
 * @returns {Promise<import('../bootstrap/python.mjs').RealCelery | { missing: string }>}
 */
async function preparePython(env, files, withConformance) {
  delete env.CELERIAC_TEST_PYTHON;
  delete env.CELERIAC_TEST_PYTHON_5_6;
  delete env.CELERIAC_TEST_MAY_LACK_PACKAGES;
  const needed = celeriesOf(files);
  if (!needed.current && !withConformance) return { missing: 'no test needs it' };
  const celery = await ensurePython({ log, install: mayInstall, forTests: true });
  if ('missing' in celery) {
    if (isCI) throw new BootstrapError(`with CI=true the interop suite must run: ${celery.missing}`);
    return celery;
  }
  if (celery.kind === 'system' && !isCI) {
    const version = celery.versions.celery ?? '';
    if (version.localeCompare('5.6', 'en', { numeric: true }) < 0)
      return { missing: `the tests need Celery 5.6 or later, and this machine has ${version}` };
    env.CELERIAC_TEST_MAY_LACK_PACKAGES = 'true';
  }
  env.CELERIAC_TEST_PYTHON = inPythonZone(celery.python, 'today');
  if (!needed.older) return celery;
  const older = await ensureOlderCelery({ log });
  if ('missing' in older) log.step('python', `${older.missing}: what looks at both versions is skipped`);
  else env.CELERIAC_TEST_PYTHON_5_6 = inPythonZone(older.python, '5.6');
  return celery;
}

/**
 * Finds or installs Redis, and adds its location to `env`. Some sources of Redis need the packages from npm.
 * @param {NodeJS.ProcessEnv} env
 */
async function prepareRedis(env) {
  const redis = await startRedis({ log, install: mayInstall, urlFrom: 'CELERIAC_TEST_REDIS_URL', wholeServer: true });
  lifetime.defer(redis.stop);
  if (redis.binary === undefined) {
    env.CELERIAC_TEST_REDIS_URL = redis.url;
  } else {
    // Each test file starts its own servers. This one only proved that the binary works.
    await redis.stop();
    env.PATH = `${putOnPath(redis.binary, redis.libraryPath)}${delimiter}${process.env.PATH ?? ''}`;
  }
}
