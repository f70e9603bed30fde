/*
 * Runs the pinned Flower from the project's Python environment, which is created if needed. Generates a Python stub of
 * your app's tasks, so that Flower can call them.
 *
 * Usage: npm run flower -- [-A MODULE] [FLOWER OPTIONS]
 *   -A MODULE   your task module; default: CELERY_APP. Without one, Flower shows all tasks but cannot call them
 * Set CELERY_BROKER_URL and CELERY_RESULT_BACKEND as for the worker. Flower's own options, such as --port=5555 or
 * --basic-auth=user:password, can also be set as variables (FLOWER_PORT and so on). Use variables for passwords,
 * because the command line is visible in the process list.
 */
import '../bootstrap/node-version.mjs';
import { spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { explain, log } from '../bootstrap/log.mjs';
import { inCache, inRoot } from '../bootstrap/paths.mjs';
import { ensurePython } from '../bootstrap/python.mjs';
import { cleanPythonEnv } from '../bootstrap/python-interpreter.mjs';
import { run } from '../bootstrap/run.mjs';

const [first, second, ...others] = process.argv.slice(2);
const isNamed = first === '-A' || first === '--app';
const app = isNamed ? second : process.env.CELERY_APP;
const options = isNamed ? others : process.argv.slice(2);

try {
  const python = await ensurePython({ log, install: process.env.CI === 'true' });
  if ('missing' in python) throw new Error(python.missing);
  if (python.versions.flower === undefined)
    throw new Error(`${python.python} has no Flower; scripts/python/requirements.txt does`);
  const folder = inCache('flower');
  mkdirSync(folder, { recursive: true });
  if (app !== undefined) await writeStub(app, join(folder, 'celeriac_tasks.py'));
  const module = app === undefined ? [] : ['-A', 'celeriac_tasks'];
  start(python.python, ['-m', 'celery', ...module, 'flower', ...options], folder);
} catch (error) {
  process.stderr.write(`${explain(error)}\n`);
  process.exitCode = 1;
}

/**
 * @param {string} module
 * @param {string} file
 */
async function writeStub(module, file) {
  await run(process.execPath, [inRoot('scripts', 'build', 'prepare.mjs')], { show: true, limitMs: 1_800_000 });
  await run(process.execPath, [inRoot('dist', 'cli', 'main.js'), '-A', module, 'python-stub', '-o', file]);
}

/**
 * @param {string} python
 * @param {string[]} args
 * @param {string} folder
 */
function start(python, args, folder) {
  const env = { ...cleanPythonEnv(), PYTHONPATH: folder };
  // CELERY_APP names the JavaScript module, which Celery would try to import as a Python module.
  delete env.CELERY_APP;
  const child = spawn(python, args, { cwd: folder, env, stdio: 'inherit' });
  for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP']))
    process.on(signal, () => child.kill(signal));
  child.once('error', (error) => {
    process.stderr.write(`${explain(error)}\n`);
    process.exitCode = 1;
  });
  child.once('exit', (code, signal) => (process.exitCode = signal === null ? (code ?? 1) : 0));
}
