/*
 * The last part of the quickstart: controls a job over HTTP, as an application would. Creates the job, pauses it,
 * resumes it as a new job from its checkpoint, and polls until it is done.
 */
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { inRoot } from '../bootstrap/paths.mjs';
import { startProgram, stopProgram } from '../bootstrap/processes.mjs';
import { MODULE } from './worker-process.mjs';

const LIMIT_MS = 30_000;
const STEPS = 40;

/**
 * @param {ReturnType<typeof import('../bootstrap/lifetime.mjs').openLifetime>} lifetime
 * @param {NodeJS.ProcessEnv} env
 * @returns {Promise<string>} the address of its API
 */
export async function startManager(lifetime, env) {
  const command = [inRoot('dist', 'cli', 'main.js'), '-A', MODULE, 'manager', '--port', '0', '--open-access'];
  const child = startProgram(process.execPath, command, { cwd: inRoot(), env, stdio: ['ignore', 'ignore', 'pipe'] });
  lifetime.defer(() => stopProgram(child));
  return addressOf(child);
}

/**
 * Generates traffic for the console: a task every second, of which one in ten fails, and a job every minute.
 *
 * @param {string} url - the API's URL
 * @param {Record<string, string>} urls - the Redis URLs, by environment variable
 * @returns {Promise<() => Promise<void>>} a function that stops the traffic
 */
export async function keepBusy(url, urls) {
  const { Celeriac } = await import(pathToFileURL(inRoot('dist', 'index.js')).href);
  const app = new Celeriac('busy');
  app.configure({ env: urls });
  const job = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"task_name": "jobs.count", "args": [1000]}',
  };
  let turn = 0;
  const timer = setInterval(() => {
    const sent =
      turn % 60 === 0
        ? fetch(`${url}/jobs`, job)
        : app.sendTask(turn % 10 === 3 ? 'tasks.shout' : 'tasks.add', { args: turn % 10 === 3 ? [turn] : [turn, 1] });
    // Sending is expected to fail during shutdown.
    sent.catch(() => undefined);
    turn += 1;
  }, 1000);
  return async () => {
    clearInterval(timer);
    await app.close();
  };
}

/**
 * @param {string} url - the API's URL
 * @returns {Promise<boolean>} whether the job did all its steps
 */
export async function showJob(url) {
  /**
   * @param {string} method
   * @param {string} path
   * @param {unknown} [body]
   */
  const ask = async (method, path, body) => {
    const headers = body === undefined ? {} : { 'content-type': 'application/json' };
    const response = await fetch(`${url}${path}`, { method, headers, body: JSON.stringify(body) });
    const job = /** @type {Record<string, any>} */ (await response.json());
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${String(job.detail)}`);
    return job;
  };
  /**
   * @param {string} id
   * @param {(job: Record<string, any>) => boolean} isThere
   */
  const watch = async (id, isThere) => {
    for (const until = Date.now() + LIMIT_MS; Date.now() < until;) {
      const job = await ask('GET', `/jobs/${id}/status`);
      if (isThere(job)) return job;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    throw new Error(`job ${id} did not get there within ${LIMIT_MS / 1000} s`);
  };
  /** @param {string} line */
  const say = (line) => process.stdout.write(`  ${line}\n`);

  process.stdout.write(`\nA job over HTTP, ${url}:\n`);
  const { job_id: first } = await ask('POST', '/jobs', { task_name: 'jobs.count', args: [STEPS], job_type: 'demo' });
  say(`POST /jobs                  created ${first}`);
  await watch(first, (job) => job.progress?.current > 3);
  await ask('POST', `/jobs/${first}/pause`);
  const paused = await watch(first, (job) => job.status === 'paused');
  say(`POST /jobs/{id}/pause       paused after ${paused.progress.current} of ${STEPS} steps`);
  const { new_job_id: second } = await ask('POST', `/jobs/${first}/resume`);
  say(`POST /jobs/{id}/resume      goes on as ${second}`);
  const done = await watch(second, (job) => ['completed', 'failed', 'cancelled'].includes(job.status));
  say(`GET  /jobs/{id}/status      ${done.status}: ${JSON.stringify(done.result)}`);
  return done.status === 'completed' && done.result.processed === STEPS;
}

/**
 * @param {ReturnType<typeof startProgram>} child
 * @returns {Promise<string>}
 */
function addressOf(child) {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('the job manager was not ready in time')), LIMIT_MS);
    child.once('exit', (code) => reject(new Error(`the job manager ended with code ${code}`)));
    if (child.stderr === null) return;
    createInterface({ input: child.stderr }).on('line', (line) => {
      const [, url] = /ready at (\S+?),?\s/u.exec(`${line} `) ?? [];
      if (url === undefined) return;
      clearTimeout(timer);
      resolve(url);
    });
  });
}
