/** Python's job managers and celeriac's share jobs: each can control the jobs that the other created. */
import { afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Celeriac, JobManager, type JobStatus } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, keepForFile, tempFolder, useRedis } from '../../../support/fixture.ts';
import { python, startPythonWorker, startWorker, type RunningWorker } from '../../../support/processes.ts';
import { endLeases } from '../../../support/time-passes.ts';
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
export const app = new Celeriac('jobs', { brokerUrl: url, resultBackend: process.env.INTEROP_BACKEND, celeriacLeaseSeconds: 600, celeriacRecoveryInterval: 0.5 });
app.task('jobs.steps', { bind: true }, async (task, name, count, resume_from = null, slow_from = 0) => {
  const { redis } = await app.backend();
  const items = Array.from({ length: count }, (_, i) => i);
  return task.processWithCheckpoints(items, async (item) => {
    await redis.command('RPUSH', 'done:' + name, item);
    const pace = 5 + Math.min(200, 2 * Math.max(0, item - slow_from));
    if (resume_from === null) await new Promise((resolve) => setTimeout(resolve, pace));
  }, { every: 1 });
});
app.task('jobs.wait', { bind: true, job: true }, (task) => task.waitFor('go'));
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

test('Python cancels a job by its first id after celeriac has resumed it', async () => {
  const id = await manager.createJob('jobs.wait');
  await manager.pauseJob(id);
  await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
  const newId = await manager.resumeJob(id);
  await until('the new job to wait', async () => (await manager.getJob(newId)).waiting != null);
  await py(`JobManager().cancel_job('${id}')`);
  await expect(app.asyncResult(id).get({ timeout: 60 })).rejects.toThrow('revoked');
  await untilStatus(newId, 'cancelled');
});

test('Python can sort all jobs by their creation after a cancelled one is forgotten', async () => {
  const id = await manager.createJob('jobs.wait', { queue: 'unserved' });
  const { createdAt } = await manager.cancelJob(id);
  await manager.forgetJob(id);
  const times = await py(`
metas = [(json.loads(client.get(key)), key) for key in client.scan_iter('job:meta:*')]
print(json.dumps(sorted([meta['created_at'], key] for meta, key in metas)))`);
  expect(times).toContainEqual([createdAt, `job:meta:${id}`]);
});

describe('a paused job that Python resumes on a Python worker', () => {
  const ids: Record<string, { old: string; last: string }> = {};
  let running: JobManager;

  async function pausedJob(userId = 'ann'): Promise<string> {
    const id = await manager.createJob('jobs.wait', { userId });
    await until('the job to wait', async () => (await manager.getJob(id)).waiting != null);
    await manager.pauseJob(id);
    await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
    return id;
  }

  beforeAll(async () => {
    const names = ['succeeds', 'fails', 'twice', 'original', 'mentions', 'stranger'];
    const starting = startPythonWorker(urls, { args: ['-P', 'solo', '-Q', 'python'] });
    const olds = Object.fromEntries(await Promise.all(names.map(async (name) => [name, await pausedJob()] as const)));
    await starting;
    const lasts = (await py(`
old = json.loads('${JSON.stringify(olds)}')
def run(task, metadata, manager=JobManager(), created_at=None):
    result = app.send_task(task, ['from Python'], queue='python')
    result.get(timeout=60, propagate=False)
    manager._store(result.id, {'created_at': created_at or datetime.utcnow().isoformat(), 'metadata': {'user_id': 'ann', **metadata}})
    return result.id
JobManager()._store('between', {'metadata': {'user_id': 'ann', 'resumed_from': old['twice']}, 'created_at': '2026-01-01T00:00:00'})
app.backend.store_result('between', None, 'PAUSED')
print(json.dumps({
    'succeeds': run('tasks.echo', {'resumed_from': old['succeeds']}),
    'fails': run('tasks.fail', {'resumed_from': old['fails']}, OldJobManager()),
    'twice': run('tasks.echo', {'resumed_from': 'between'}),
    'original': run('tasks.echo', {'original_job_id': old['original']}),
    'mentions': run('tasks.echo', {'original_job_id': old['mentions']}, created_at='2020-01-01T00:00:00'),
    'stranger': run('tasks.echo', {'resumed_from': old['stranger'], 'user_id': 'bob'}),
}))`)) as Record<string, string>;
    for (const name of names) ids[name] = { old: olds[name] as string, last: lasts[name] as string };
    running = autoClose(new JobManager(app));
    await running.start();
    const indexed = async (): Promise<unknown[]> =>
      (await port.command('ZMSCORE', 'celeriac:jobs:all', ...Object.values(lasts))) as unknown[];
    await until('the scan', async () => !(await indexed()).includes(null));
  });

  test.each([
    ['succeeds', 'succeeds', { status: 'completed', result: 'from Python' }],
    ['fails', 'fails', { status: 'failed', error: { type: 'ValueError', message: 'from Python' } }],
    ['is paused and resumed again', 'twice', { status: 'completed', result: 'from Python' }],
    ['names it only in original_job_id', 'original', { status: 'completed', result: 'from Python' }],
  ])('gets the outcome of a new job that %s', async (_, name, outcome) => {
    const { old, last } = ids[name] as { old: string; last: string };
    await until('its end', async () => (await port.command('HEXISTS', `celeriac:job:${old}`, 'ended')) === 1);
    expect(await manager.getJob(old)).toMatchObject(outcome);
    const keys = (await port.command('KEYS', `*${old}*`)) as string[];
    expect(await Promise.all(keys.map((key) => port.command('TTL', key)))).not.toContain(-1);
    expect(await port.command('HEXISTS', `celeriac:job:${old}`, 'restarts')).toBe(0);
    expect(await port.command('EXISTS', `checkpoint:${last}`)).toBe(0);
  });

  test('gets the outcome of a new job that the manager has listed before its start', async () => {
    const old = await pausedJob();
    const meta = { created_at: new Date().toISOString(), metadata: { user_id: 'ann', resumed_from: old } };
    await port.command('SET', 'job:meta:listed', JSON.stringify(meta), 'EX', 600);
    await until('the scan', async () => (await running.listJobs()).jobs.some(({ jobId }) => jobId === 'listed'));
    expect((await manager.getJob(old)).status).toBe('paused');
    await app.sendTask('tasks.echo', { args: ['from Python'], taskId: 'listed', queue: 'python' });
    expect(await app.asyncResult(old).get({ timeout: 60 })).toBe('from Python');
  });

  test.each([
    ['has another owner', 'stranger'],
    ['has only mentioned it before the pause', 'mentions'],
  ])('stays paused if the new job %s', async (_, name) => {
    expect(await manager.getJob(ids[name]?.old as string)).toMatchObject({ status: 'paused', resumedAs: null });
  });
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
    await endLeases(app.broker);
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
