/** Python's job managers and celeriac's share jobs: each can control the jobs that the other created. */
import { afterEach, beforeAll, expect, test } from '@jest/globals';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Celeriac, JobManager, type JobStatus } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, keepForFile, tempFolder, useRedis } from '../../../support/fixture.ts';
import { python, startWorker, type RunningWorker } from '../../../support/processes.ts';
import { until } from '../../../support/until.ts';

const dist = join(import.meta.dirname, '..', '..', '..', '..', 'dist', 'index.js');
const module = join(tempFolder(), 'app.mjs');

/**
 * The task records its items in Redis, to reveal repeats. It slows down from item `slow_from` on, so that it cannot
 * finish before the test acts on it. A resumed job runs at full speed.
 */
const SOURCE = `
import { Celeriac } from ${JSON.stringify(dist)};
const url = process.env.INTEROP_BROKER;
export const app = new Celeriac('jobs', { brokerUrl: url, resultBackend: process.env.INTEROP_BACKEND, celeriacLeaseSeconds: 3, celeriacRecoveryInterval: 0.5 });
app.task('jobs.steps', { bind: true }, async (task, name, count, resume_from = null, slow_from = 0) => {
  const { redis } = await app.backend();
  const items = Array.from({ length: count }, (_, i) => i);
  return task.processWithCheckpoints(items, async (item) => {
    await redis.command('RPUSH', 'done:' + name, item);
    const pace = 5 + Math.min(200, 2 * Math.max(0, item - slow_from));
    if (resume_from === null) await new Promise((resolve) => setTimeout(resolve, pace));
  }, { every: 1 });
});
app.task('jobs.after', (result) => ({ after: result }));
`;

const redis = useRedis();
let urls: { broker: string; backend: string };
let worker: RunningWorker;
let app: Celeriac;
let manager: JobManager;
let port: ReturnType<typeof testPort>;

beforeAll(async () => {
  await writeFile(module, SOURCE);
  urls = { broker: redis.freshDb(), backend: redis.freshDb() };
  app = autoClose(
    new Celeriac('client', {
      brokerUrl: urls.broker,
      resultBackend: urls.backend,
      celeriacLeaseSeconds: 3,
    }),
  );
  manager = autoClose(new JobManager(app));
  port = testPort(urls.backend);
  worker = await startWorker(urls, { app: module, args: ['-c', '4'] });
});

afterEach(async () => {
  if (worker.child.exitCode === null && worker.child.signalCode === null) return;
  worker = await keepForFile(() => startWorker(urls, { app: module, args: ['-c', '4'] }));
});

const py = (program: string): Promise<unknown> => python(urls, `from job_managers import *\n${program}`);
const done = async (name: string): Promise<number[]> =>
  ((await port.command('LRANGE', `done:${name}`, 0, -1)) as string[]).map(Number);
const all = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

async function untilStatus(id: string, status: JobStatus): Promise<void> {
  await until(`job ${id} to be ${status}`, async () => (await manager.findJob(id))?.status === status);
}

test('Python creates a job, pauses it through the pause key, and resumes it from its checkpoint', async () => {
  const id = (await py(`
manager = JobManager()
print(json.dumps(manager.create_job('jobs.steps', name='a', count=1500, metadata={'user_id': 7, 'call': {'name': 'a', 'count': 1500}})))`)) as string;
  await until('it to run', async () => (await done('a')).length > 5);
  expect(await manager.getJob(id)).toMatchObject({ status: 'running', userId: '7', taskName: 'jobs.steps' });
  const seen = (await py(`
import time
manager = JobManager()
manager.pause_job('${id}')
while manager.get_job_status('${id}')['status'] != 'paused': time.sleep(0.01)
print(json.dumps(manager.get_job_status('${id}')))`)) as Record<string, unknown>;
  const before = await done('a');
  expect(seen).toMatchObject({ status: 'paused', progress: { current: before.length, total: 1500 } });
  expect(await port.command('TTL', `job:pause:${id}`)).toBe(-1);
  // An expired pause key must not resume the job.
  await port.command('DEL', `job:pause:${id}`);
  expect((await manager.getJob(id)).status).toBe('paused');
  const waiting = app.asyncResult(id).get({ timeout: 60 });
  const newId = (await py(`print(json.dumps(JobManager().resume_job('${id}')))`)) as string;
  expect(await waiting).toEqual({ processed: 1500, total: 1500 });
  await untilStatus(newId, 'completed');
  expect(await manager.getJob(id)).toMatchObject({ status: 'completed', resumedAs: newId });
  expect(await manager.getJob(newId)).toMatchObject({ originalJobId: id });
  expect(await done('a')).toEqual(all(1500));
});

test('Python reads the status of a running celeriac job, and cancels it', async () => {
  const id = await manager.createJob('jobs.steps', { args: ['b', 1000], metadata: { note: 'ours' } });
  await until('it to run', async () => (await done('b')).length > 25);
  const seen = (await py(`
manager = JobManager()
status = manager.get_job_status('${id}')
manager.cancel_job('${id}')
print(json.dumps(status))`)) as Record<string, unknown>;
  expect(seen).toMatchObject({
    status: 'running',
    task_name: 'jobs.steps',
    metadata: { note: 'ours' },
    progress: { total: 1000 },
  });
  await untilStatus(id, 'cancelled');
  expect((await done('b')).length).toBeLessThan(1000);
});

test('a paused job is cancelled by a revoke from Python', async () => {
  const id = await manager.createJob('jobs.steps', { args: ['c', 500] });
  await until('it to run', async () => (await done('c')).length > 3);
  await manager.pauseJob(id);
  await untilStatus(id, 'paused');
  await py(`AsyncResult('${id}', app=app).revoke()`);
  await untilStatus(id, 'cancelled');
  await expect(manager.resumeJob(id)).rejects.toMatchObject({ code: 'CELERIAC_JOB_CONFLICT' });
});

test.each([true, false])(
  'a legacy Python manager pauses a running job by revoking it and marking it as paused (marked first: %s)',
  async (first) => {
    const name = `old-${String(first)}`;
    const id = (await py(`
import time
manager = OldJobManager()
id = manager.create_job('jobs.steps', 'profiling', {'name': '${name}', 'count': 1000}, {'user_id': 'u'})
while client.llen('done:${name}') < 5: time.sleep(0.01)
manager.pause_job(id, mark_first=${first ? 'True' : 'False'})
print(json.dumps(id))`)) as string;
    await untilStatus(id, 'paused');
    await until(
      'it to stand still',
      async () => (await port.command('HEXISTS', `celeriac:job:${id}`, 'held_at')) === 1,
    );
    expect(await manager.getJob(id)).toMatchObject({ jobType: 'profiling', userId: 'u' });
    const newId = await manager.resumeJob(id);
    await untilStatus(newId, 'completed');
    expect(await done(name)).toEqual(all(1000));
  },
);

test('a waiting job that a legacy Python manager pauses can be resumed, although its message was discarded', async () => {
  const [id, name] = (await py(`
import time, uuid
manager = OldJobManager()
metadata = {'job_type': 'x', 'metadata': {}}
broker = app.connection().default_channel.client
due = 0
# Repeat until the pause arrives before the job is due.
while time.time() >= due:
    name, due = str(uuid.uuid4()), time.time() + 1.5
    id = app.send_task('jobs.steps', kwargs={'name': name, 'count': 5, '_job_metadata': metadata}, countdown=1.5).id
    manager._store(id, metadata)
    manager.pause_job(id)
    while broker.zscore('celeriac:revoked', id) is None: time.sleep(0.01)
print(json.dumps([id, name]))`)) as [string, string];
  await until(
    'the message to be dropped',
    async () => (await port.command('HEXISTS', `celeriac:job:${id}`, 'message')) === 1,
  );
  await untilStatus(id, 'paused');
  const newId = await manager.resumeJob(id);
  await untilStatus(newId, 'completed');
  expect(await done(name)).toEqual(all(5));
});

test('a chain continues after its paused job is resumed, and no item is repeated', async () => {
  const program = `
from celery import chain, signature
result = chain(signature('jobs.steps', args=('d', 1500), app=app), signature('jobs.after', app=app)).apply_async()
print(json.dumps([result.parent.id, result.id]))`;
  const [id, last] = (await py(program)) as [string, string];
  await until('it to run', async () => (await done('d')).length > 3);
  await manager.pauseJob(id);
  await untilStatus(id, 'paused');
  await manager.resumeJob(id);
  expect(await app.asyncResult(last).get({ timeout: 60 })).toEqual({ after: { processed: 1500, total: 1500 } });
  expect(await done('d')).toEqual(all(1500));
});

test('a job loses no step across a pause and repeated worker kills, and repeats at most one step per kill', async () => {
  const count = 1000;
  let id = await manager.createJob('jobs.steps', { kwargs: { name: 'kill', count, slow_from: 400 } });
  let kills = 0;
  for (const at of [120, 310, 640]) {
    await until(`step ${at}`, async () => (await done('kill')).length >= at);
    await worker.kill();
    kills += 1;
    await until('the job to be no longer running', async () => (await manager.getJob(id)).status !== 'running');
    worker = await keepForFile(() => startWorker(urls, { app: module, args: ['-c', '4'] }));
    await until('it to go on', async () => (await done('kill')).length > at + 20);
    if (at === 310) {
      await manager.pauseJob(id);
      await untilStatus(id, 'paused');
      id = await manager.resumeJob(id);
    }
  }
  await untilStatus(id, 'completed');
  const steps = await done('kill');
  expect([...new Set(steps)]).toEqual(all(count));
  expect(steps.length - count).toBeLessThanOrEqual(kills);
});
