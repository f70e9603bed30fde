/**
 * Measures the Redis memory of waiting and finished jobs by argument size (docs/contributing/performance.md).
 *
 * Usage, after a build: node scripts/bench/job-size.mjs redis://127.0.0.1:6379/9 [--jobs 40] [--bytes 1000,20000,200000]
 * The database must be empty, and is flushed afterward. Jobs run in batches of 40, so that many large ones fit.
 * The last lines are for jobs with short arguments (docs/run/redis.md). They need a server that nothing else uses.
 */
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { Celeriac, JobManager } from '../../dist/index.js';
import { startTestWorker } from '../../dist/testing/index.js';

const BATCH_SIZE = 40;
const SHORT_JOBS = 2000;
const WORDS = 'attribute profile report cycle version amount customer address currency missing duplicate range'.split(
  ' ',
);

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { jobs: { type: 'string', default: '40' }, bytes: { type: 'string', default: '1000,20000,200000' } },
});
const [url] = positionals;
const jobs = Number(values.jobs);
if (url === undefined || !(jobs > 0)) throw new Error('usage: node scripts/bench/job-size.mjs redis://HOST:PORT/DB');
const redis = new Redis(url);
if ((await redis.dbsize()) > 0) throw new Error(`${url} is not empty`);

/** Generates typical report rows, with repeated names and unique numbers. @param {number} bytes */
function rowsOf(bytes) {
  const pick = () => WORDS[Math.floor(Math.random() * WORDS.length)];
  const rows = [];
  for (let length = 0; length < bytes; length += JSON.stringify(rows.at(-1)).length) {
    const amount = Math.random() * 1e6;
    rows.push({ id: rows.length, name: `${pick()}_${pick()}`, type: pick(), amount, rule: `${pick()} over ${pick()}` });
  }
  return rows;
}

function makeApp() {
  const app = new Celeriac('size', { brokerUrl: url, resultBackend: url });
  app.task('size.rows', { bind: true, job: true }, (task, /** @type {object[]} */ rows) =>
    task.processWithCheckpoints(rows, () => undefined, { every: 100 }),
  );
  app.task('size.plain', { job: true }, (/** @type {number} */ id) => id);
  app.task('size.steps', { bind: true, job: true }, async (task, /** @type {number} */ id) => {
    for (const name of ['load', 'calculate', 'save']) await task.step(name, () => task.log.info(`${name} order ${id}`));
    return id;
  });
  app.task('size.many', { bind: true, job: true }, async (task, /** @type {number} */ id) => {
    for (let n = 0; n < 100; n += 1) await task.step(`charge ${n}`, () => id);
  });
  return app;
}

/** Returns the memory of all keys, excluding the server's own overhead. */
async function bytesInUse() {
  const reads = redis.pipeline();
  for (const key of await redis.keys('*')) reads.memory('USAGE', key, 'SAMPLES', 0);
  return ((await reads.exec()) ?? []).reduce((sum, [, bytes]) => sum + Number(bytes), 0);
}

/** Returns the memory of the server's data. Unlike MEMORY USAGE, it includes the tables of keys and expiry times. */
async function serverBytes() {
  const info = await redis.info('memory');
  const field = (/** @type {string} */ name) => Number(new RegExp(`^${name}:(\\d+)`, 'mu').exec(info)?.[1]);
  return field('used_memory') - field('mem_clients_normal');
}

/** Returns the bytes that a finished job with short arguments keeps beyond its result. @param {string} name */
async function bytesOfShortJob(name) {
  const worker = await startTestWorker(makeApp(), { concurrency: 4 });
  for (let made = 0; made < SHORT_JOBS; made += BATCH_SIZE) {
    const batch = Array.from({ length: BATCH_SIZE }, async (_, i) => {
      const id = await manager.createJob(name, { args: [made + i], userId: `user-${i}` });
      await app.asyncResult(id).get({ timeout: 60 });
    });
    await Promise.all(batch);
  }
  await worker.stop();
  await redis.del(await redis.keys('celery-task-meta-*'));
  const used = await serverBytes();
  await redis.flushdb();
  return (used - (await serverBytes())) / SHORT_JOBS;
}

const app = makeApp();
const manager = new JobManager(app);
try {
  for (const bytes of values.bytes.split(',').map(Number)) {
    const before = await bytesInUse();
    const worker = await startTestWorker(makeApp(), { concurrency: 4 });
    let waiting = 0;
    for (let made = 0; made < jobs; made += BATCH_SIZE) {
      await app.control.cancelConsumer('celery', { reply: true });
      const start = await bytesInUse();
      const ids = [];
      const batchSize = Math.min(BATCH_SIZE, jobs - made);
      for (let i = 0; i < batchSize; i += 1) ids.push(await manager.createJob('size.rows', { args: [rowsOf(bytes)] }));
      waiting ||= ((await bytesInUse()) - start) / batchSize;
      await app.control.addConsumer('celery', { reply: true });
      for (const id of ids) await app.asyncResult(id).get({ timeout: 60 });
    }
    await worker.stop();
    const ended = (await bytesInUse()) - before;
    const kilobytes = (/** @type {number} */ size) => `${Math.round(size / 1000).toLocaleString('en')} KB`;
    console.log(
      `arguments of ${kilobytes(bytes)}: ${kilobytes(waiting)} while a job waits, ${kilobytes(ended / jobs)} once it ` +
        `has finished; ${kilobytes(ended)} for ${jobs.toLocaleString('en')} finished jobs`,
    );
    await redis.flushdb();
  }
  const kinds = {
    'size.plain': 'alone',
    'size.steps': 'with three steps and log lines',
    'size.many': 'with 100 steps',
  };
  for (const [name, what] of Object.entries(kinds))
    console.log(`short arguments, ${what}: ${((await bytesOfShortJob(name)) / 1000).toFixed(1)} kB beyond its result`);
} finally {
  await manager.close();
  await app.close();
  await redis.quit();
}
