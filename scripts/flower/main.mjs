/*
 * Flower, the pinned one in the project's own Python environment, which is made where it is missing. With the tasks of
 * your app, so that its buttons work for them.
 *
 * Usage: npm run flower -- [-A MODULE] [FLOWER OPTIONS]
 *   -A MODULE   of your tasks; CELERY_APP otherwise. Without one Flower shows all and applies nothing
 * Broker and results: CELERY_BROKER_URL and CELERY_RESULT_BACKEND, as for the worker. Flower's own options follow:
 * --port=5555 --basic-auth=user:password ...; each may be a variable, FLOWER_PORT and so on. Passwords belong there:
 * whoever lists the processes sees what stands on the command line.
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
  // The name of the JavaScript module, which Celery would take for a Python one.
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
