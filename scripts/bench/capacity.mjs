#!/usr/bin/env node
/**
 * Measures what tasks cost a Redis server: CPU by kind of task, and memory by task state (performance.md).
 *
 * Usage: node scripts/bench/capacity.mjs [--tasks 10000]      (run `npm run bench` or `npm test` once before)
 *
 * It uses a temporary Redis server, and includes Celery if Python is available.
 */
import { parseArgs } from 'node:util';
import { contenders } from './contenders/index.mjs';
import { findPython } from './python.mjs';
import { startServer } from './server.mjs';
import { drain, withWorker } from './turn.mjs';
import { until } from './until.mjs';
import { QUEUE } from './workloads/envelope.mjs';
import { build } from '../bootstrap/build.mjs';
import { log } from '../bootstrap/log.mjs';

/** Target load of the single core that runs Redis commands. The rest is headroom for peaks and snapshots. */
const MAX_UTILIZATION = 0.7;

const { values } = parseArgs({ options: { tasks: { type: 'string', default: '10000' } } });
const tasks = Number(values.tasks);
const worker = contenders.find(({ id }) => id === 'celeriac');

const etaAhead = (seconds) => new Date(Date.now() + seconds * 1000).toISOString().replace('Z', '000+00:00');
const KINDS = [
  { what: 'plain', id: 'celeriac', count: tasks },
  { what: 'with an ETA', id: 'celeriac', count: tasks, kind: () => ({ eta: etaAhead(3) }) },
  { what: 'retried once', id: 'celeriac', count: tasks, kind: () => ({ task: 'bench.retry' }) },
  { what: 'with a limit over all workers', id: 'celeriac', count: tasks, kind: () => ({ task: 'bench.shared_limit' }) },
  { what: 'unique', id: 'celeriac', count: tasks, kind: () => ({ task: 'bench.unique' }) },
  { what: 'plain, run by Celery', id: 'celery-prefork', count: tasks / 10 },
];

async function reportCpu(environment) {
  console.log('\n| task | Redis us/task | tasks/s per Redis server |\n| --- | ---: | ---: |');
  for (const { what, id, count, kind } of KINDS) {
    const contender = contenders.find((one) => one.id === id);
    if (contender.needsPython && environment.python === undefined) continue;
    const { redisMicroseconds } = await withWorker(contender, environment, async ({ workload, tree }) => {
      await drain({ server: environment.server, workload, tree, count: count / 5 });
      return drain({ server: environment.server, workload, tree, count, kind });
    });
    const maxRate = Math.round((MAX_UTILIZATION * 1e6) / redisMicroseconds / 100) * 100;
    console.log(`| ${what} | ${redisMicroseconds.toFixed(0)} | ${maxRate.toLocaleString('en')} |`);
  }
}

/** Prints the bytes per task while it is queued, while it waits for its ETA, and after it has finished. */
async function reportMemory(environment) {
  const admin = environment.server.connect(0);
  const used = async () => Number(/^used_memory:(\d+)/m.exec(await admin.info('memory'))?.[1]);
  const figures = await withWorker(worker, environment, async ({ workload, tree }) => {
    await drain({ server: environment.server, workload, tree, count: 500 });
    await workload.reset();
    const empty = await used();
    await workload.stage(tasks);
    const queued = (await used()) - empty;
    await workload.release();
    await until(async () => (await workload.progress()).completed >= tasks, { what: 'results', milliseconds: 60_000 });
    const ended = (await used()) - empty;
    await workload.reset();
    const before = await used();
    await workload.stage(tasks, { eta: etaAhead(3600) });
    await workload.release();
    const isParked = async () => (await admin.llen(QUEUE)) === 0 && (await admin.hlen('unacked')) === tasks;
    await until(isParked, { what: 'all ETA tasks to be held', milliseconds: 60_000 });
    return {
      'waits in a queue': queued,
      'waits for its ETA': (await used()) - before,
      'has finished (its result)': ended,
    };
  });
  admin.disconnect();
  console.log('| a task that | bytes |\n| --- | ---: |');
  for (const [what, bytes] of Object.entries(figures)) {
    console.log(`| ${what} | ${(Math.round(bytes / tasks / 10) * 10).toLocaleString('en')} |`);
  }
}

await build({ log });
const { python } = await findPython(log);
const server = await startServer(log);
try {
  await reportMemory({ server, python });
  await reportCpu({ server, python });
} finally {
  await server.stop();
}
process.exit(0);
