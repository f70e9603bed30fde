/**
 * Reads job statuses from the job manager at a fixed rate, while a worker on the same machine runs jobs and a few
 * hundred tasks per second. Each read starts on schedule, so that a slow one cannot hide the latency of later ones.
 */
import { Agent, get } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { projectRoot, workers } from '../places.mjs';
import { ProcessTree } from '../process-tree.mjs';
import { percentile } from '../stats.mjs';
import { withWorker } from '../turn.mjs';
import { until } from '../until.mjs';

const RATE = 200;
const JOBS = 20;
const WARM_UP = 1000;

function start({ server }, ...args) {
  return new ProcessTree({
    file: process.execPath,
    args,
    cwd: projectRoot,
    env: { CELERY_BROKER_URL: server.brokerUrl, CELERY_RESULT_BACKEND: server.backendUrl },
  });
}

function startManager(environment) {
  const app = join(workers, 'celeriac-app.mjs');
  const cli = join(projectRoot, 'dist', 'cli', 'main.js');
  return start(environment, cli, '-A', app, 'manager', '--port', '0', '--open-access');
}

/** Sends reads at a fixed rate and returns their latencies in milliseconds. Rejects on any status other than 200. */
async function readAll(urls, count, perSecond) {
  const agent = new Agent({ keepAlive: true, maxSockets: 16 });
  const times = [];
  const one = (url) =>
    new Promise((resolve, reject) => {
      const startedAt = performance.now();
      get(url, { agent }, (response) => {
        if (response.statusCode !== 200) reject(new Error(`a status read returned HTTP ${response.statusCode}`));
        response.resume().on('end', () => resolve(times.push(performance.now() - startedAt)));
      }).on('error', reject);
    });
  const reads = [];
  const begin = performance.now();
  for (let sent = 0; sent < count; sent += 1) {
    const dueInMs = begin + (sent * 1000) / perSecond - performance.now();
    if (dueInMs > 0) await sleep(dueInMs);
    reads.push(one(urls[sent % urls.length]));
  }
  await Promise.all(reads);
  agent.destroy();
  return times;
}

/** @returns {Promise<{ reads: number, cpuMicroseconds: number, p50Ms: number, p99Ms: number } | { wrong: string }>} */
export async function measureStatusReads(contender, environment, { quick }) {
  let manager;
  let load;
  let app;
  try {
    return await withWorker(contender, environment, async () => {
      const { Celeriac, JobManager } = await import('../../../dist/index.js');
      const { brokerUrl, backendUrl } = environment.server;
      app = new Celeriac('load', { brokerUrl, resultBackend: backendUrl });
      const jobs = new JobManager(app);
      const ids = [];
      for (let i = 0; i < JOBS; i += 1) ids.push(await jobs.createJob('bench.job'));
      manager = startManager(environment);
      const [, url] = await until(() => /ready at (\S+?),/.exec(manager.output), {
        what: 'the manager',
        milliseconds: 20_000,
      });
      // A separate process, because here the load would delay the reads and inflate their latency.
      load = start(environment, join(workers, 'steady-load.mjs'));
      const urls = ids.map((id) => `${url}/jobs/${id}/status`);
      await readAll(urls, WARM_UP, 2 * RATE);
      const count = RATE * (quick ? 3 : 15);
      const cpuBefore = manager.cpuMicroseconds();
      const times = await readAll(urls, count, RATE);
      for (const tree of [manager, load]) tree.assertAlive();
      const cpuMicroseconds = (manager.cpuMicroseconds() - cpuBefore) / count;
      return { reads: count, cpuMicroseconds, p50Ms: percentile(times, 50), p99Ms: percentile(times, 99) };
    });
  } catch (error) {
    return { wrong: error.message };
  } finally {
    await load?.stop();
    await manager?.stop();
    await app?.close();
  }
}
