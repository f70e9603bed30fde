/*
 * Finds a Python that is new enough for Celery and has the standard library modules that a virtual environment needs.
 * Debian's python3-minimal lacks them.
 */
import { isSkipped, SKIPPED } from './skip.mjs';
import { run, which } from './run.mjs';

const PROBE =
  'import sys, venv, ssl, zlib, ctypes, zipfile, json; print("%d.%d.%d" % sys.version_info[:3]); ' +
  'print(sys.version_info >= (3, 9))';

/** @typedef {{ command: string, version: string }} Python */

/** @type {Promise<Python | { missing: string }> | undefined} */
let found;

/** @returns {Promise<Python | { missing: string }>} a cached result; CELERIAC_PYTHON overrides the search */
export const findPython = () => (found ??= look());

/** @returns {Promise<Python | { missing: string }>} */
async function look() {
  if (isSkipped('python')) return { missing: SKIPPED };
  const named = process.env.CELERIAC_PYTHON;
  // The python3 on the PATH may be a shim that hides a complete /usr/bin/python3.
  const candidates = named ? [named] : ['python3', '/usr/bin/python3', 'python'];
  let missing = named ? `CELERIAC_PYTHON=${named} is no program` : 'there is no python3 on the PATH';
  for (const candidate of candidates) {
    const command = which(candidate);
    if (command === undefined) continue;
    try {
      const { stdout } = await run(command, ['-c', PROBE], { env: cleanPythonEnv(), limitMs: 30_000 });
      const [version = '', isNewEnough] = stdout.trim().split('\n');
      if (isNewEnough === 'True') return { command, version };
      missing = `${command} is Python ${version}; 3.9 or newer is needed`;
    } catch (error) {
      missing = `${command} is not a complete Python (${error instanceof Error ? error.message : String(error)})`;
    }
  }
  return { missing };
}

/** Returns the environment without the variables that redirect Python or pip to other packages. */
export function cleanPythonEnv() {
  const env = { ...process.env };
  // prettier-ignore
  for (const name of [
    'PYTHONPATH', 'PYTHONHOME', 'PYTHONSTARTUP', 'VIRTUAL_ENV',
    'PIP_TARGET', 'PIP_PREFIX', 'PIP_USER', 'PIP_REQUIRE_VIRTUALENV', 'PIP_NO_DEPS', 'PIP_PYTHON',
  ]) delete env[name];
  return env;
}
