// Usage: BENCH_URL=<redis-url> BENCH_COUNT=<count> node bulk.mjs rerun|cleanup|export|timeout
// Prepares that many items, and prints what the action costs this process and Redis.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { Celeriac, createLogger, group, JobManager, startWorker } from '../../../dist/index.js';

const { BENCH_URL: url } = process.env;
const items = Array.from({ length: Number(process.env.BENCH_COUNT) }, (_, at) => at);
const redis = new Redis(url);
const app = new Celeriac('bench', { brokerUrl: url, resultBackend: url, taskDeadLetterQueue: 'failed' });
app.configure({ logger: createLogger({ level: 'critical' }) });
const jobs = new JobManager(app);
const job = app.task('bench.job', { job: true }, (item) => item);
const failing = app.task('bench.failing', (item) => assert.fail(`item ${item} is refused`));

async function runUntil(isDone) {
  const worker = await startWorker(app);
  while (!(await isDone())) await sleep(50);
  return worker;
}

/** Each prepares its items, and returns the action, which returns the number of items that it has handled. */
const actions = {
  async rerun() {
    await group(items.map((item) => failing.s(item))).applyAsync();
    await (await runUntil(async () => (await redis.xlen('celeriac:quarantine')) === items.length)).stop();
    return async () => (await app.history.rerunAll({})).sent.length;
  },
  async cleanup() {
    await Promise.all(items.map((item) => jobs.createJob(job, { args: [item] })));
    await runUntil(async () => (await jobs.countJobs()).completed === items.length);
    return async () => (await (await app.sendTask('celery.cleanup_completed_jobs', { args: [0] })).get()).cleaned;
  },
  async export() {
    await Promise.all(items.map((item) => jobs.createJob(job, { args: [item] })));
    return async () => {
      const lines = [];
      for await (const line of (await jobs.archive()).lines()) lines.push(line);
      return lines.length;
    };
  },
  async timeout() {
    const sent = await group(items.map((item) => failing.s(item))).applyAsync();
    return () => assert.rejects(sent.get({ timeout: 2 }), /not ready/).then(() => sent.length);
  },
};

async function totals() {
  const info = await redis.info();
  const field = (name) => Number(new RegExp(`^${name}:([\\d.]+)`, 'm').exec(info)[1]);
  const { user, system } = process.cpuUsage();
  return {
    seconds: performance.now() / 1000,
    cpuMicroseconds: user + system,
    redisMicroseconds: (field('used_cpu_user') + field('used_cpu_sys')) * 1e6,
    commands: field('total_commands_processed'),
    sentBytes: field('total_net_output_bytes'),
  };
}

const act = await actions[process.argv[2]]();
const before = await totals();
assert.equal(await act(), items.length);
const costs = Object.entries(await totals()).map(([name, total]) => [name, total - before[name]]);
process.stdout.write(JSON.stringify(Object.fromEntries(costs)), () => process.exit());
