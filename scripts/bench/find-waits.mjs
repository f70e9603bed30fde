/**
 * Measures how long it takes to list 40 jobs that wait for an approval, among later jobs that sleep
 * (docs/contributing/performance.md). A worker suspends the approvals and one sleeper, whose keys are then copied.
 *
 * Usage, after a build: node scripts/bench/find-waits.mjs [100000]
 */
import { Celeriac, JobManager } from '../../dist/index.js';
import { startTestWorker } from '../../dist/testing/index.js';
import { log } from '../bootstrap/log.mjs';
import { startServer } from './server.mjs';
import { until } from './until.mjs';

const APPROVALS = 40;
const SLEEPERS = Number(process.argv[2] ?? 100_000);
const INDEX = 'celeriac:jobs:';
const WAIT_SETS = ['waits:value', 'step:approval', 'waits:sleep', 'step:nap'].map((name) => INDEX + name);
const COPY = `
  for n = tonumber(ARGV[1]), ARGV[1] + 999 do
    local id = redis.sha1hex(n)
    for _, prefix in ipairs({ 'job:meta:', 'celeriac:job:', 'celery-task-meta-' }) do
      redis.call('COPY', prefix .. 'sleeper', prefix .. id)
    end
    for _, set in ipairs({ 'all', 'status:running', 'task:sleep', 'waits:sleep', 'step:nap' }) do
      redis.call('ZADD', '${INDEX}' .. set, ARGV[2] + n, id)
    end
  end`;

const server = await startServer(log);
const backend = server.connect(1);
const app = new Celeriac('waits', { brokerUrl: server.brokerUrl, resultBackend: server.backendUrl });
const manager = new JobManager(app);
app.task('approval', { bind: true, job: true }, (task) => task.waitFor('approval'));
app.task('sleep', { bind: true, job: true }, (task) => task.sleep('nap', 86_400));

async function measure(/** @type {string} */ what, /** @type {import('../../dist/index.js').JobQuery} */ query) {
  const cpu = await server.cpuMicroseconds();
  const start = performance.now();
  const { jobs } = await manager.listJobs(query);
  const ms = performance.now() - start;
  if (jobs.length !== APPROVALS) throw new Error(`${what}: ${jobs.length} jobs were listed`);
  const redisMs = ((await server.cpuMicroseconds()) - cpu) / 1000;
  console.log(`${what}: ${Math.round(ms)} ms, of which Redis' CPU ${Math.round(redisMs)} ms`);
}

try {
  const worker = await startTestWorker(app, { concurrency: APPROVALS });
  for (let n = 0; n < APPROVALS; n += 1) await manager.createJob('approval');
  await manager.createJob('sleep', { jobId: 'sleeper' });
  const areSuspended = async () => (await app.broker.command('ZCARD', 'celeriac:parked:celery')) === APPROVALS + 1;
  await until(areSuspended, { what: 'the jobs to wait', milliseconds: 60_000, everyMs: 50 });
  const nowMs = Date.now();
  for (let n = 0; n < SLEEPERS; n += 1000) await backend.eval(COPY, 0, n, nowMs);

  const sizes = await Promise.all(WAIT_SETS.map((set) => backend.memory('USAGE', set, 'SAMPLES', 0)));
  console.log(`the index takes ${Math.round(sizes.reduce((sum, size) => sum + size, 0) / SLEEPERS)} bytes a job`);
  for (const which of ['first', 'next']) {
    await measure(`the ${which} list by kind`, { waitsFor: 'value' });
    await measure(`the ${which} list by name`, { waitingStep: 'approval' });
  }
  await backend.del(...WAIT_SETS, `${INDEX}scanned:waits:value`);
  await measure('the first list of jobs that are not indexed', { waitsFor: 'value' });
  await worker.stop();
} finally {
  await manager.close();
  await app.close();
  backend.disconnect();
  await server.stop();
}
