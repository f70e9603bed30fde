/**
 * Measures what a job costs that waits for Python children or sleeps (docs/contributing/performance.md): its Redis commands,
 * its runs, and the delay between the end of its wait and its last run. Commands include the children's and those inside
 * scripts, less those of the idle workers. Those vary by a few a second, so the long waits are averaged over several jobs.
 *
 * Usage, after a build: node scripts/bench/waits.mjs
 * It needs a Python with Celery, such as that of the tests, and takes six minutes.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Celeriac } from '../../dist/index.js';
import { log } from '../bootstrap/log.mjs';
import { ProcessTree } from './process-tree.mjs';
import { findPython } from './python.mjs';
import { startServer } from './server.mjs';

/** The number of jobs at once, the children of each, and the seconds that a child takes. Without children, the job sleeps. */
const JOBS = {
  'one child of 5 s': [20, 1, 5],
  'one child of 200 s': [20, 1, 200],
  '1,000 children': [1, 1000, 2],
  'a sleep of 30 s': [20, 0, 30],
};
const IDLE_SECONDS = 60;

const root = join(import.meta.dirname, '..', '..');
const { python, versions, why } = await findPython(log);
if (python === undefined) throw new Error(why);
const server = await startServer(log);
const urls = { brokerUrl: server.brokerUrl, resultBackend: server.backendUrl };
const app = new Celeriac('waits', urls);

const cwd = mkdtempSync(join(tmpdir(), 'celeriac-waits-'));
const files = {
  'tasks.mjs': `import { Celeriac } from '${pathToFileURL(join(root, 'dist', 'index.js')).href}';
export const app = new Celeriac('waits', ${JSON.stringify(urls)});
const runs = new Map();
app.task('parent', { bind: true, job: true }, async (task, children, seconds) => {
  const { id } = task.request;
  runs.set(id, (runs.get(id) ?? 0) + 1);
  const call = (_, n) => task.call('child ' + n, app.signature('children.work', { args: [seconds] }));
  const ends = await Promise.all(Array.from({ length: children }, call));
  if (children === 0) {
    ends.push(await task.step('end', () => Date.now() / 1000 + seconds));
    await task.sleep('sleep', new Date(ends[0] * 1000));
  }
  return [runs.get(id), Date.now() / 1000 - Math.max(...ends)];
});`,
  'children.py': `import time
from celery import Celery
app = Celery('children', broker='${server.brokerUrl}', backend='${server.backendUrl}')

@app.task
def work(seconds):
    time.sleep(seconds)
    return time.time()`,
};

const runJob = async (/** @type {number[]} */ args) =>
  (await app.sendTask('parent', { args, queue: 'node' })).get({ timeout: 600 });

/** Returns the result of `work`, the commands that Redis has run meanwhile, and the seconds. */
async function counted(/** @type {() => Promise<unknown>} */ work) {
  const total = async () =>
    Number(/total_commands_processed:(\d+)/u.exec(await app.broker.command('INFO', 'stats'))[1]);
  const [before, start] = [await total(), performance.now()];
  const result = await work();
  // The job ends after its result is stored.
  await sleep(500);
  return { result, commands: (await total()) - before, seconds: (performance.now() - start) / 1000 };
}

const workers = [];
try {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  const main = join(root, 'dist', 'cli', 'main.js');
  workers.push(
    new ProcessTree({
      file: python,
      args: ['-m', 'celery', '-A', 'children', 'worker', '-P', 'threads', '-c', '100'],
      cwd,
    }),
    new ProcessTree({
      file: process.execPath,
      args: [main, '-A', './tasks.mjs', 'worker', '-Q', 'node', '-n', 'node@%h'],
      cwd,
    }),
  );
  const died = Promise.race(workers.map((worker) => worker.untilDeath()));
  await Promise.race([runJob([1, 2]), died]);
  const idle = await counted(() => sleep(IDLE_SECONDS * 1000));
  const idleRate = idle.commands / idle.seconds;

  console.log(`${versions}. The idle workers cause ${idleRate.toFixed(1)} commands a second.\n`);
  console.log('| job | commands | runs | delay |');
  for (const [title, [jobs, ...args]] of Object.entries(JOBS)) {
    const runAll = () => Promise.all(Array.from({ length: jobs }, () => runJob(args)));
    const { result, commands, seconds } = await counted(() => Promise.race([runAll(), died]));
    const [runs, delay] = [0, 1].map((at) => Math.max(...result.map((each) => each[at])));
    console.log(
      `| ${title} | ${Math.round((commands - idleRate * seconds) / jobs)} | ${runs} | ${delay.toFixed(2)} s |`,
    );
  }
} finally {
  await Promise.all(workers.map((worker) => worker.stop()));
  await app.close();
  await server.stop();
  rmSync(cwd, { recursive: true, force: true });
}
