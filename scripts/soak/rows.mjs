/**
 * Runs a job over a PostgreSQL table, and pauses and resumes it halfway. Each row must count once, the resume must read
 * only the remaining rows, and neither the checkpoint nor the worker's memory may grow with the rows.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, JobManager } from 'celeriac';
import pg from 'pg';
import { projectRoot } from '../bench/places.mjs';
import { ProcessTree } from '../bench/process-tree.mjs';
import { startDatabase } from '../bootstrap/databases.mjs';
import { freePort } from '../bootstrap/redis/redis-process.mjs';

const MAX_GROWTH = 1.25;
const MAX_CHECKPOINT_BYTES = 1024;
const DEADLINE_MS = 20 * 60_000;

/** @returns {Promise<boolean>} whether the check passed */
export async function soakRows({ server, log, rows }) {
  const database = await startDatabase('postgresql', { port: await freePort(), log });
  const url = await database.create('soak');
  await fill(url, rows);
  const cli = join(projectRoot, 'dist', 'cli', 'main.js');
  const tree = new ProcessTree({
    file: process.execPath,
    // A small heap makes V8 collect early, so the figures show what the job keeps.
    args: [
      '--max-old-space-size=64',
      '--max-semi-space-size=8',
      cli,
      '-A',
      join(import.meta.dirname, 'rows-app.mjs'),
      'worker',
    ],
    cwd: projectRoot,
    env: { CELERY_BROKER_URL: server.brokerUrl, CELERY_RESULT_BACKEND: server.backendUrl, SOAK_DATABASE: url },
  });
  const app = new Celeriac('soak-client', { brokerUrl: server.brokerUrl, resultBackend: server.backendUrl });
  try {
    const { result, pausedAt, bytes, peaks, seconds } = await watch(app, tree, rows);
    log.step('soak', `${rows} rows in ${seconds.toFixed(1)} s, with a checkpoint of at most ${bytes} bytes`);
    log.step('soak', `paused after ${pausedAt} rows; the resume read ${result.rowsRead}`);
    log.step('soak', `peak memory: ${peaks[0].toFixed(1)} MiB before the pause, ${peaks[1].toFixed(1)} MiB after it`);
    const isExact = result.sum === (rows * (rows + 1)) / 2 && pausedAt > 0 && result.rowsRead === rows - pausedAt;
    return isExact && bytes <= MAX_CHECKPOINT_BYTES && peaks[1] <= peaks[0] * MAX_GROWTH;
  } finally {
    await app.close();
    await tree.stop();
    await database.stop();
  }
}

async function fill(url, rows) {
  const client = new pg.Client(url);
  await client.connect();
  await client.query(
    `CREATE UNLOGGED TABLE items AS SELECT id, repeat('x', 100) AS text FROM generate_series(1, ${rows}) id`,
  );
  await client.query('ALTER TABLE items ADD PRIMARY KEY (id); ANALYZE items');
  await client.end();
}

async function watch(app, tree, rows) {
  const manager = new JobManager(app);
  const { redis } = await app.backend();
  const started = Date.now();
  const peaks = [0, 0];
  let [bytes, pausedAt] = [0, 0];
  for (let id = await manager.createJob('soak.rows'); Date.now() - started < DEADLINE_MS; await sleep(100)) {
    tree.assertAlive();
    const { status, state, progress, result, error, isPauseRequested } = await manager.getJob(id);
    if (status === 'completed') return { result, pausedAt, bytes, peaks, seconds: (Date.now() - started) / 1000 };
    if (status === 'failed') throw new Error(error?.message);
    const half = pausedAt === 0 ? 0 : 1;
    peaks[half] = Math.max(peaks[half], tree.anonymousMebibytes());
    const stored = await redis.pipeline([
      ['GET', `checkpoint:${id}`],
      ['HGETALL', `celeriac:job-results:${id}`],
    ]);
    bytes = Math.max(bytes, stored.flat().join('').length);
    const current = Number(progress?.current ?? 0);
    if (state === 'PAUSED') [pausedAt, id] = [current, await manager.resumeJob(id)];
    else if (half === 0 && current >= rows / 2 && !isPauseRequested) await manager.pauseJob(id);
  }
  throw new Error(`not done within ${DEADLINE_MS / 60_000} minutes`);
}
