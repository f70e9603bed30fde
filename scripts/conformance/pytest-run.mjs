/* Runs pytest once on tests of the suite, with a separate Redis and worker. */
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLog } from '../bootstrap/log.mjs';
import { inCache, inRoot } from '../bootstrap/paths.mjs';
import { cleanPythonEnv } from '../bootstrap/python-interpreter.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';
import { CommandError, run } from '../bootstrap/run.mjs';
import { readResults } from './suite.mjs';

/** Stops a hung run. The whole suite takes 15 minutes on an idle machine. */
const LIMIT_MS = 120 * 60_000;

/** Only the tests are copied from Celery's source, so that they import the installed Celery. */
const TAKEN = ['__init__.py', 'canvas_helpers.py', 'integration'];

/**
 * @typedef {{ tree: string, excluded: string, python: string, worker: string, newBackend?: () => Promise<string> }} Suite
 *   `worker`: a shell command; `newBackend`: creates an empty result backend and returns its URL (default: the run's Redis)
 */

/**
 * @param {Suite} suite
 * @param {{ name: string, tests: readonly string[], more?: readonly string[] }} chosen
 *   `name`: the log folder in the cache; `tests`: files or tests; `more`: extra arguments for pytest
 * @returns {Promise<import('./suite.mjs').Result[]>}
 * @throws if pytest does not finish
 */
export async function runPytest({ tree, excluded, python, worker, newBackend }, { name, tests, more = [] }) {
  const out = inCache('conformance', name);
  rmSync(out, { recursive: true, force: true });
  mkdirSync(out, { recursive: true });
  const stage = mkdtempSync(join(tmpdir(), 'celeriac-conformance-'));
  const redis = await startRedis({ log: silentLog, urlFrom: null });
  try {
    mkdirSync(join(stage, 't'));
    for (const part of TAKEN) {
      if (existsSync(join(tree, 't', part))) cpSync(join(tree, 't', part), join(stage, 't', part), { recursive: true });
    }
    const list = join(out, 'tests.txt');
    writeFileSync(list, tests.map((test) => `t/integration/${test}\n`).join(''));
    const harness = inRoot('test', 'conformance', 'harness');
    const args = ['-m', 'pytest', '-c', join(harness, 'pytest.ini'), '--rootdir', stage, '-p', 'harness.plugin'];
    const env = {
      ...cleanPythonEnv(),
      PYTHONPATH: [stage, inRoot('test', 'conformance')].join(':'),
      PYTHONDONTWRITEBYTECODE: '1',
      PYTHON: python,
      // The baselines were recorded in UTC. The celeriac worker runs in another zone.
      TZ: 'UTC',
      REDIS_HOST: redis.host,
      REDIS_PORT: String(redis.port),
      TEST_BROKER: redis.urlOf(0),
      TEST_BACKEND: (await newBackend?.()) ?? redis.urlOf(0),
      CONFORMANCE_WORKER: worker,
      CONFORMANCE_OUT: out,
      CONFORMANCE_EXCLUDED: excluded,
    };
    const ended = await run(python, [...args, ...more, `@${list}`], { cwd: stage, env, limitMs: LIMIT_MS }).catch(
      (/** @type {unknown} */ error) => {
        // Exit code 1 means only that some tests failed.
        if (error instanceof CommandError && error.code === 1) return error;
        if (error instanceof CommandError) writeFileSync(join(out, 'pytest.log'), `${error.stdout}${error.stderr}`);
        throw new Error(`pytest did not come to its end, see ${join(out, 'pytest.log')}`, { cause: error });
      },
    );
    writeFileSync(join(out, 'pytest.log'), ended.stdout);
    return readResults(join(out, 'results.tsv'));
  } finally {
    await redis.stop();
    rmSync(stage, { recursive: true, force: true });
  }
}
