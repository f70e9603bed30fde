/**
 * Measures what many waiting jobs cost (docs/contributing/performance.md). For each kind of wait and each size, one worker
 * suspends the jobs, half of them after a call, and idles beside a manager. It is then killed, all waits end, and a new
 * worker drains the jobs.
 *
 * Usage, after a build: node scripts/bench/many-waits.mjs [sleep,value,child] [1000,10000,100000]
 * All of it takes about an hour, and 1 GB.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Celeriac, JobManager } from '../../dist/index.js';
import { log } from '../bootstrap/log.mjs';
import { ProcessTree } from './process-tree.mjs';
import { startServer } from './server.mjs';
import { until } from './until.mjs';

const [kinds, sizes] = [process.argv[2] ?? 'sleep,value,child', process.argv[3] ?? '1000,10000,100000'].map((text) =>
  text.split(','),
);
/** Two sweeps of the awaited calls. */
const IDLE_MS = 40_000;
/** For this long after the idle time, the worker gets two plain tasks a second. */
const PROBE_MS = 10_000;
/** Time for the manager to catch up with the events. */
const SETTLE_MS = 15_000;
/** A job keeps its slot for a second after it has sent a child. */
const SLOTS = 1000;
/** The sleeps end together, once a worker that suspends so many jobs a second has idled. */
const MIN_PACE = 150;
const PARKED = 'celeriac:parked:celery';

const root = join(import.meta.dirname, '..', '..');
const server = await startServer(log);
const urls = { brokerUrl: server.brokerUrl, resultBackend: server.backendUrl };
const app = new Celeriac('waits', urls);
const manager = new JobManager(app);
const [broker, backend] = [server.connect(0), server.connect(1)];
const cwd = mkdtempSync(join(tmpdir(), 'celeriac-waits-'));
const main = join(root, 'dist', 'cli', 'main.js');
const tasks = `import { Celeriac } from '${pathToFileURL(join(root, 'dist', 'index.js')).href}';
export const app = new Celeriac('waits', ${JSON.stringify(urls)});
const now = app.task('now', () => Date.now());
const job = { bind: true, job: true };
app.task('new', job, (task) => task.step('step', () => 1));
const waiting = (name, wait) =>
  app.task(name, job, async (task, hasCall, endMs) => {
    if (hasCall) await task.call('before', now.s());
    await wait(task, endMs);
  });
waiting('sleep', (task, endMs) => task.sleep('wait', new Date(endMs)));
waiting('value', (task) => task.waitFor('wait'));
waiting('child', (task) => task.call('wait', now.s().set({ queue: 'unconsumed' })));`;

let worker;
let managerProcess;

function launch(...command) {
  return new ProcessTree({
    file: process.execPath,
    args: [main, '-A', './tasks.mjs', ...command, '-l', 'warning'],
    cwd,
  });
}

async function startWorker(queue = 'celery') {
  await worker?.stop();
  worker = launch('worker', '-E', '-Q', queue, '-c', String(SLOTS));
}

const percent = (microseconds, ms) => `${(microseconds / ms / 10).toFixed(1)}%`;
const completed = () => backend.zcard('celeriac:jobs:status:completed');
const commands = async () => Number(/total_commands_processed:(\d+)/u.exec(await broker.info('stats'))[1]);
const inLastWait = () => backend.zcard('celeriac:jobs:step:wait');
const usedMemory = async () => Number(/used_memory:(\d+)/u.exec(await broker.info('memory'))[1]);
const reach = (what, count, wanted) =>
  Promise.race([
    until(async () => (await count()) >= wanted, { what, milliseconds: 1_800_000, everyMs: 50 }),
    worker.untilDeath(),
  ]);

async function forEachJob(size, act) {
  for (let from = 0; from < size; from += 500)
    await Promise.all(Array.from({ length: Math.min(500, size - from) }, (_, n) => act(`job-${from + n}`, n)));
}

/** Returns the longest time in which a plain task has started until `work` ended. */
async function slowestStartDuring(/** @type {Promise<unknown>} */ work) {
  let [slowestMs, isOver] = [0, false];
  const ended = work.finally(() => (isOver = true));
  do {
    const sentAt = Date.now();
    slowestMs = Math.max(slowestMs, (await (await app.sendTask('now')).get({ timeout: 600 })) - sentAt);
    await Promise.race([sleep(500), ended]);
    // oxlint-disable-next-line no-unmodified-loop-condition -- `ended` sets it
  } while (!isOver);
  return slowestMs;
}

/** Returns the jobs completed each second and the worker's CPU for each, without the first tenth. */
async function paceOf(size) {
  await reach('the first jobs', completed, size / 10);
  const [count, start, cpu] = [size - (await completed()), performance.now(), worker.cpuMicroseconds()];
  await reach('all jobs', completed, size);
  const microseconds = Math.round((worker.cpuMicroseconds() - cpu) / count);
  return `${Math.round((count * 1000) / (performance.now() - start))}/s, ${microseconds} µs`;
}

async function idle() {
  const counters = async () => [
    performance.now(),
    await commands(),
    worker.cpuMicroseconds(),
    managerProcess.cpuMicroseconds(),
    await server.cpuMicroseconds(),
  ];
  const before = await counters();
  await sleep(IDLE_MS);
  const [ms, count, ...cpu] = (await counters()).map((value, at) => value - before[at]);
  const startMs = await slowestStartDuring(sleep(PROBE_MS));
  const load = [Math.round((count * 1000) / ms), ...cpu.map((each) => percent(each, ms))];
  return [...load, `${startMs} ms`, `${Math.round(worker.pssMebibytes())} MiB`];
}

/** Makes the periodic check of all messages due at once. Returns its share of a core in an hour, and the slowest start. */
async function checkAll(size) {
  const [before, now] = [worker.cpuMicroseconds(), Date.now() / 1000];
  const fields = await broker.zrange(PARKED, 0, -1);
  for (let from = 0; from < size; from += 1000) {
    const scored = fields.slice(from, from + 1000).flatMap((field) => [now, field]);
    await broker.multi().zadd(PARKED, scored).zadd('unacked_index', scored).exec();
  }
  const startMs = await slowestStartDuring(reach('the checks', () => broker.zcount(PARKED, now + 60, '+inf'), size));
  return [percent(worker.cpuMicroseconds() - before, 3_600_000), `${startMs} ms`];
}

/** Returns the seconds from the end of one child to that of its parent, which a dead worker has suspended. */
async function wakeOneParent() {
  await startWorker();
  await slowestStartDuring(Promise.resolve());
  const start = performance.now();
  await broker.lmove('unconsumed', 'celery', 'RIGHT', 'LEFT');
  await reach('the first parent', completed, 1);
  return `${((performance.now() - start) / 1000).toFixed(0)} s`;
}

async function endWaits(kind, size, endMs) {
  await worker.stop();
  if (kind === 'sleep') await sleep(endMs - Date.now());
  else if (kind === 'value') await forEachJob(size, (id) => manager.sendToJob(id, 'wait', true));
  else {
    const keys = (await backend.dbsize()) + (await broker.llen('unconsumed'));
    await startWorker('unconsumed');
    await reach("the children's results", () => backend.dbsize(), keys);
  }
}

async function measure(kind, size) {
  await server.flush();
  const empty = await usedMemory();
  const endMs = Date.now() + SETTLE_MS + IDLE_MS + PROBE_MS + 30_000 + (size * 1000) / MIN_PACE;
  managerProcess = launch('manager', '--open-access', '--port', '0');
  await until(() => broker.exists('celeriac:history:watcher'), {
    what: 'the manager',
    milliseconds: 60_000,
    everyMs: 50,
  });
  await forEachJob(size, (taskId, n) => app.sendTask(kind, { taskId, args: [n % 2 === 0, endMs] }));
  await startWorker();
  await reach('the jobs to wait', inLastWait, size);
  await sleep(SETTLE_MS);
  const figures = [Math.round(((await usedMemory()) - empty) / size), ...(await idle())];
  await managerProcess.stop();
  if ((await completed()) > 0) throw new Error('the sleeps have ended too early, because the machine is too busy');
  figures.push(...(kind === 'sleep' ? ['-', '-'] : await checkAll(size)));
  figures.push(kind === 'child' ? await wakeOneParent() : '-');
  await endWaits(kind, size, endMs);
  await startWorker();
  figures.push(await paceOf(size));
  await worker.stop();
  return figures;
}

try {
  writeFileSync(join(cwd, 'tasks.mjs'), tasks);
  await forEachJob(10_000, (taskId) => app.sendTask('new', { taskId }));
  await startWorker();
  console.log(`New jobs with one step drain at ${await paceOf(10_000)}.\n`);
  await worker.stop();
  console.log(
    '| wait | jobs | bytes each | commands/s | worker | manager | Redis | slowest start | memory | hourly check | slowest start | wake-up | drain |',
  );
  for (const kind of kinds)
    for (const size of sizes) console.log(`| ${[kind, size, ...(await measure(kind, Number(size)))].join(' | ')} |`);
} finally {
  await managerProcess?.stop();
  await worker?.stop();
  await manager.close();
  await app.close();
  for (const redis of [broker, backend]) redis.disconnect();
  await server.stop();
  rmSync(cwd, { recursive: true, force: true });
}
