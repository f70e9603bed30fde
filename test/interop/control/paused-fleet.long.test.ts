/**
 * Python job managers that are unaware of celeriac pause jobs at random times, and resume them before or after they
 * have stopped, while workers are killed. No item is lost, and an item is repeated only if its worker died.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { python, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const JOBS = 200;
const ITEMS = 8;
const dist = join(import.meta.dirname, '..', '..', '..', 'dist', 'index.js');
const module = join(tempFolder(), 'app.mjs');

/** The task records each item with the worker's pid. One item of each job is slow. */
const SOURCE = `
import { Celeriac } from ${JSON.stringify(dist)};
const url = process.env.INTEROP_BROKER;
export const app = new Celeriac('fleet', { brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 3, celeriacRecoveryInterval: 0.5 });
app.task('fleet.rows', { bind: true }, async (task, name, count) => {
  const { redis } = await app.backend();
  const items = Array.from({ length: count }, (_, i) => i);
  return task.processWithCheckpoints(items, async (item) => {
    await redis.command('RPUSH', 'done:' + name, item + ':' + process.pid);
    await new Promise((resolve) => setTimeout(resolve, item === 3 ? 800 : 100));
    return item;
  }, { every: 1, collect: true });
});
`;

const redis = useRedis();
let url: string;
let port: RedisPort;
/** Every worker that was started, including the killed ones. */
const workers: RunningWorker[] = [];

const startOne = (...pool: readonly string[]): Promise<RunningWorker> =>
  startWorker({ broker: url }, { app: module, args: ['-c', '60', ...pool, '-n', `fleet-${randomUUID()}@%h`] });

/** Describes the jobs that have had these ids: their keys in Redis, the answer of `why`, and the workers' log lines. */
async function explain(jobs: readonly (readonly string[])[]): Promise<string> {
  const client = autoClose(new Celeriac('fleet', { brokerUrl: url, resultBackend: url }));
  const stateOf = async (id: string): Promise<object> => ({
    id,
    result: await port.command('GET', `celery-task-meta-${id}`),
    record: await port.command('HGETALL', `celeriac:job:${id}`),
    meta: await port.command('MGET', `job:meta:${id}`, `job_meta:${id}`),
    pauseFlag: await port.command('GET', `job:pause:${id}`),
    checkpoint: await port.command('GET', `checkpoint:${id}`),
    why: await client.why(id).catch(String),
  });
  const lines = workers.flatMap((worker) => worker.output().replaceAll(/$/gm, ` (${worker.pid})`).split('\n')).sort();
  const reports = await Promise.all(
    jobs.map(async (ids) => [
      inspect(await Promise.all(ids.map(stateOf)), { depth: 3, breakLength: 200 }),
      ...lines.filter((line) => ids.some((id) => line.includes(id))),
    ]),
  );
  return reports.flat().join('\n');
}

beforeAll(async () => {
  await writeFile(module, SOURCE);
  url = redis.freshDb();
  port = testPort(url);
  workers.push(...(await Promise.all([startOne(), startOne('-P', 'threads', '-c', '8')])));
});

test(`${JOBS} jobs that are paused and resumed while workers die process every item, and repeat one only after a crash`, async () => {
  const killed = new Set<string>();
  const steering = python(
    { broker: url },
    `from paused_fleet import steer\nprint(json.dumps(steer(${JOBS}, ${ITEMS}, 7, 3.0)))`,
  ) as Promise<string[][]>;
  const doneBy = async (job: number): Promise<string[]> =>
    (await port.command('LRANGE', `done:fleet-${job}`, 0, -1)) as string[];
  // Kill each of the two original workers while jobs are running.
  for (const [index, job] of [JOBS / 4, JOBS / 2].entries()) {
    await until(`job ${job} to be under way`, async () => (await doneBy(job)).length > 2, 60_000);
    const worker = workers[index] as RunningWorker;
    killed.add(String(worker.pid));
    await worker.kill();
    // The worker must not have exited by itself before the kill.
    expect(worker.child.signalCode).toBe('SIGKILL');
    workers.push(await startOne());
  }
  const jobs = await steering;
  const resultOf = async (id: string): Promise<unknown> => {
    const text = (await port.command('GET', `celery-task-meta-${id}`)) as string | null;
    const { status, result } = JSON.parse(text ?? '{}') as { status?: string; result?: unknown };
    return status === 'SUCCESS' ? result : null;
  };
  const ids = jobs.flat();
  // Every job must succeed under each of its ids. The timeout restarts on any progress, to allow for a busy machine.
  for (let open = ids; open.length > 0;) {
    const before = open;
    await until(`one more of ${before.join(', ')} to succeed`, async () => {
      const results = await Promise.all(before.map(resultOf));
      open = before.filter((_id, i) => results[i] === null);
      return open.length < before.length;
    }).catch(async (error: unknown) => {
      const stuck = jobs.filter((job) => job.some((id) => before.includes(id)));
      throw new Error(`${String(error)}\n${await explain(stuck.slice(0, 5))}`);
    });
  }
  const all = Array.from({ length: ITEMS }, (_, i) => String(i));
  const whole = { processed: ITEMS, total: ITEMS, results: all.map(Number) };
  for (const id of ids) expect(await resultOf(id)).toEqual(whole);
  const repeated: string[] = [];
  for (let job = 0; job < JOBS; job += 1) {
    const done = (await doneBy(job)).map((entry) => entry.split(':') as [string, string]);
    expect([...new Set(done.map(([item]) => item))].sort()).toEqual(all);
    const isTouched = done.some(([, pid]) => killed.has(pid));
    if (!isTouched && done.length !== ITEMS) repeated.push(`fleet-${job}: ${done.join(' ')}`);
  }
  expect(repeated).toEqual([]);
});
