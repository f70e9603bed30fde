/*
 * Installs Celery for the quickstart and the interop suites, in virtual environments with pinned packages. They are
 * created without ensurepip. One has the current Celery. A smaller one has 5.6, for the tests that run against both
 * versions and for Python before 3.11. If no package index is reachable, Debian's python3-celery is used instead.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { installPackages, isRoot } from './apt.mjs';
import { withLock } from './lock.mjs';
import { reasonOf, secondsSince } from './log.mjs';
import { inCache, inRoot } from './paths.mjs';
import { findPip } from './pip.mjs';
import { cleanPythonEnv, findPython } from './python-interpreter.mjs';
import { run } from './run.mjs';
import { isSkipped, SKIPPED } from './skip.mjs';

/**
 * `lists` are requirements files. If the first one changes, the environment is recreated.
 * @typedef {{ folder: string, lists: string[] }} Environment
 */

const [CELERY, FOR_TESTS, CELERY_5_6] = /** @type {[string, string, string]} */ (
  ['requirements.txt', 'requirements-tests.txt', 'requirements-5.6.txt'].map((name) =>
    inRoot('scripts', 'python', name),
  )
);

/** @type {Environment} */
const OLDER = { folder: 'venv-5.6', lists: [CELERY_5_6] };

/** The oldest minor versions of Python 3 for the current Celery's redis-py, and for the tests, which compare error messages. */
const FLOOR = { celery: 11, tests: 14 };

/**
 * @typedef {{ python: string, kind: 'venv' | 'system', versions: Record<string, string> }} RealCelery
 * `versions`: the versions of celery, kombu, redis and flower, if installed
 */

const VERSIONS = `
import importlib, json
from importlib.metadata import version, PackageNotFoundError
versions = {}
for name in ("celery", "kombu", "redis", "flower"):
    try:
        versions[name] = version(name)
    except PackageNotFoundError:
        pass
importlib.import_module("kombu.transport.redis")
print(json.dumps(versions))
`;

/** @param {string} python */
async function versionsOf(python) {
  const { stdout } = await run(python, ['-c', VERSIONS], { env: cleanPythonEnv(), limitMs: 60_000 });
  const versions = /** @type {Record<string, string>} */ (JSON.parse(stdout));
  if (!versions.celery || !versions.redis) throw new Error(`${python} has no celery with redis`);
  return versions;
}

/**
 * @param {{ log: import('./log.mjs').Log, install?: boolean, forTests?: boolean }} options
 *   `install`: allows installing Debian's packages system-wide (CI, or `--install-redis`); `forTests`: also installs
 *   the test requirements
 * @returns {Promise<RealCelery | { missing: string }>}
 */
export async function ensurePython({ log, install = false, forTests = false }) {
  const python = await findPython();
  if ('missing' in python) return python;
  /** @type {string[]} */
  const reasons = [];
  /** @type {ReadonlyArray<readonly [string, () => Promise<RealCelery>]>} */
  const ways = [
    [
      'venv',
      async () => {
        const minor = Number(python.version.split('.')[1]);
        if (forTests && minor < FLOOR.tests) throw new Error(`the tests want Python 3.${FLOOR.tests} or later`);
        if (minor < FLOOR.celery) return ensureVenv(python, log, OLDER);
        return ensureVenv(python, log, { folder: 'venv', lists: forTests ? [CELERY, FOR_TESTS] : [CELERY] });
      },
    ],
    ['system-celery', () => systemCelery(python, { log, install })],
  ];
  for (const [name, way] of ways) {
    try {
      if (isSkipped(name)) throw new Error(SKIPPED);
      const found = await way();
      if (reasons.length > 0) log.step('python', `the project's own environment is not used (${reasons.join('; ')})`);
      const versions = Object.entries(found.versions).map(([name, version]) => `${name} ${version}`);
      log.step(
        'python',
        `${versions.join(', ')} (${found.kind === 'venv' ? 'own environment' : 'installed on this machine'})`,
      );
      return found;
    } catch (error) {
      reasons.push(`${name}: ${reasonOf(error)}`);
    }
  }
  return { missing: `no Celery for Python ${python.version} (${reasons.join('; ')})` };
}

/**
 * Installs Celery 5.6 in a second environment.
 * @param {{ log: import('./log.mjs').Log }} options
 * @returns {Promise<RealCelery | { missing: string }>}
 */
export async function ensureOlderCelery({ log }) {
  const python = await findPython();
  if ('missing' in python) return python;
  try {
    if (isSkipped('venv')) throw new Error(SKIPPED);
    return await ensureVenv(python, log, OLDER);
  } catch (error) {
    return { missing: `no Celery 5.6 for Python ${python.version} (${reasonOf(error)})` };
  }
}

/**
 * @param {import('./python-interpreter.mjs').Python} python
 * @param {import('./log.mjs').Log} log
 * @param {Environment} environment
 * @returns {Promise<RealCelery>}
 */
function ensureVenv(python, log, environment) {
  return withLock(inCache(`${environment.folder}.lock`), () => makeVenv(python, log, environment), {
    onWait: (pid) => log.step('python', `waiting for process ${pid}, which makes the environment`),
  });
}

/**
 * @param {import('./python-interpreter.mjs').Python} python
 * @param {import('./log.mjs').Log} log
 * @param {Environment} environment
 * @returns {Promise<RealCelery>}
 */
async function makeVenv(python, log, { folder, lists }) {
  const home = inCache(folder);
  const venvPython = inCache(folder, 'bin', 'python');
  const stamp = inCache(folder, 'celeriac.json');
  // The digest includes the folder, because the scripts of a moved environment still point to its old path.
  const wanted = lists.map((list) => digestOf([python.version, python.command, home, readFileSync(list, 'utf8')]));
  /** @type {{ installed?: string[] }} */
  const { installed = [] } = existsSync(stamp) ? JSON.parse(readFileSync(stamp, 'utf8')) : {};
  const isOurs = installed[0] === wanted[0];
  if (isOurs && wanted.every((list) => installed.includes(list))) {
    try {
      return { python: venvPython, kind: 'venv', versions: await versionsOf(venvPython) };
    } catch {
      log.step('python', 'the environment is broken; making it anew');
    }
  }
  const startedAt = performance.now();
  const pip = await findPip(python, log);
  const { env } = pip;
  if (isOurs && wanted.length > installed.length) {
    log.step('python', 'installing what the tests want besides Celery');
  } else {
    log.step('python', `installing Celery into an environment of the project's own (Python ${python.version})`);
    rmSync(home, { recursive: true, force: true });
    mkdirSync(inCache(), { recursive: true });
    // --without-pip works even on a Debian without ensurepip, and the environment needs no pip of its own.
    await run(python.command, ['-m', 'venv', '--without-pip', home], { env });
  }
  // --compile: many images set PYTHONDONTWRITEBYTECODE, and without bytecode Celery takes three times as long to start.
  // prettier-ignore
  const install = [
    'install', '--quiet', '--progress-bar', 'off', '--only-binary', ':all:', '--compile',
    ...lists.flatMap((list) => ['--requirement', list]),
  ];
  const stillDoing = { topic: 'python', text: 'still installing', log };
  if (pip.args[0] === '-m') {
    await run(pip.command, [...pip.args, '--python', venvPython, ...install], { env, stillDoing });
  } else {
    await run(venvPython, [...pip.args, ...install], { env, stillDoing });
  }
  const versions = await versionsOf(venvPython);
  writeFileSync(stamp, JSON.stringify({ installed: wanted, versions }, null, 2));
  log.step('python', `the environment is ready (${secondsSince(startedAt)})`);
  return { python: venvPython, kind: 'venv', versions };
}

/** @param {readonly string[]} parts */
function digestOf(parts) {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex');
}

/**
 * @param {import('./python-interpreter.mjs').Python} python
 * @param {{ log: import('./log.mjs').Log, install: boolean }} options
 * @returns {Promise<RealCelery>}
 */
async function systemCelery(python, { log, install }) {
  // Debian's packages are installed for /usr/bin/python3, which may not be the first Python on the PATH.
  const candidates = [...new Set([python.command, '/usr/bin/python3'])].filter((path) => existsSync(path));
  for (const command of candidates) {
    try {
      return { python: command, kind: 'system', versions: await versionsOf(command) };
    } catch {
      // This interpreter has no Celery.
    }
  }
  if (!install || !isRoot()) {
    throw new Error('python3-celery is not installed (as root, CI=true or --install-redis lets us install it)');
  }
  await installPackages(['python3-celery', 'python3-redis'], log);
  return { python: '/usr/bin/python3', kind: 'system', versions: await versionsOf('/usr/bin/python3') };
}
