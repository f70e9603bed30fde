/** A restart finds the job's original call wherever it is stored, and that data lives as long as the job. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const DAY = 86_400;

const redis = useRedis();
let url: string;
let port: RedisPort;
let app: Celeriac;
let manager: JobManager;

/** Creates a new app each time, because a worker closes its app when it stops. */
function makeApp(): Celeriac {
  const made = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  made.task('reports.sum', (x: number, y: number) => x + y);
  return made;
}

beforeAll(() => {
  url = redis.freshDb();
  port = testPort(url);
  app = makeApp();
  manager = autoClose(new JobManager(app));
});

/** Stores a failed job as a Python manager and worker would. */
async function failedInPython(id: string, extended: object): Promise<void> {
  const error = { exc_type: 'ValueError', exc_message: ['no'], exc_module: 'builtins' };
  const meta = { status: 'FAILURE', result: error, traceback: null, children: [], task_id: id, ...extended };
  await port.command('SET', `job:meta:${id}`, JSON.stringify({ task_name: 'reports.build', user_id: 'ann' }));
  await port.command('SET', `celery-task-meta-${id}`, JSON.stringify(meta));
}

test('a job of a Python worker is restarted from its extended result, in its queue', async () => {
  await failedInPython('known', { name: 'reports.build', args: ['v1'], kwargs: { deep: true }, queue: 'heavy' });
  const next = await manager.restartJob('known');
  const [raw] = (await port.command('LRANGE', 'heavy', 0, -1)) as [string];
  const { headers, body } = JSON.parse(raw) as { headers: Record<string, unknown>; body: string };
  expect(headers).toMatchObject({ id: next, task: 'reports.build', metadata: { restarted_from: 'known' } });
  expect(JSON.parse(Buffer.from(body, 'base64').toString())).toMatchObject([['v1'], { deep: true }, {}]);
  expect(await manager.getJob(next)).toMatchObject({ status: 'pending', userId: 'ann' });
});

test.each([{}, { name: 'reports.build', args: "('v1',)", kwargs: '{}' }])(
  'restarting a job without usable arguments (%j) fails with the advice to set result_extended',
  async (extended) => {
    await failedInPython('unknown', extended);
    await expect(manager.restartJob('unknown')).rejects.toThrow('result_extended');
  },
);

test('a job whose ETA is beyond the retention period is kept until that ETA, whichever client sent it', async () => {
  const worker = autoClose(await startTestWorker(makeApp()));
  const eta = new Date(Date.now() + 30 * DAY * 1000);
  const ours = await manager.createJob('reports.sum', { args: [1, 2], eta });
  const { id: theirs } = await app.sendTask('reports.sum', { args: [1, 2], eta, headers: { metadata: {} } });
  const daysOf = (key: string): Promise<number> => port.command('TTL', key).then((seconds) => Number(seconds) / DAY);
  for (const id of [ours, theirs]) {
    await until('it to be kept for so long', async () => (await daysOf(`job:meta:${id}`)) > 30);
    expect(await daysOf(`celeriac:job:${id}`)).toBeGreaterThan(30);
    expect(await manager.getJob(id)).toMatchObject({ status: 'scheduled' });
  }
  await worker.stop();
  // The cancellation must be stored until a worker receives the message, so that the job does not run.
  expect(await manager.cancelJob(ours)).toMatchObject({ status: 'cancelled' });
  expect(await daysOf(`job:meta:${ours}`)).toBeGreaterThan(29);
});

test('the manager deletes the data kept for restarting a job after another program has deleted the job', async () => {
  const worker = autoClose(await startTestWorker(makeApp()));
  const ids = [
    await manager.createJob('reports.sum', { args: [1, 2] }),
    await manager.createJob('reports.sum', { args: [3, 4] }),
  ];
  const [kept = '', cleaned = ''] = ids;
  for (const id of ids)
    await until('it to end', async () => (await port.command('HGET', `celeriac:job:${id}`, 'ended')) === '1');
  await worker.stop();
  await port.command('DEL', `job:meta:${cleaned}`, `celery-task-meta-${cleaned}`);
  await manager.start();
  const isListed = async (): Promise<boolean> => (await port.command('ZSCORE', 'celeriac:jobs:all', cleaned)) !== null;
  await until('it to be forgotten', async () => !(await isListed()));
  expect(await port.command('EXISTS', `celeriac:job:${cleaned}`)).toBe(0);
  expect(await manager.restartJob(kept)).not.toBe(kept);
});

test('concurrent or repeated restarts of a finished job return the same new job', async () => {
  await failedInPython('asked-twice', { name: 'reports.sum', args: [1, 2], kwargs: {} });
  const other = new JobManager(app);
  const [first, second] = await Promise.all([manager.restartJob('asked-twice'), other.restartJob('asked-twice')]);
  expect(second).toBe(first);
  // Repeat the request, as a proxy does after a lost response.
  expect(await manager.restartJob('asked-twice')).toBe(first);
  expect(await manager.getJob('asked-twice')).toMatchObject({ status: 'failed', restartedAs: first });
  // The new job is paused, and continues under another id.
  await manager.pauseJob(first);
  const worker = autoClose(await startTestWorker(makeApp()));
  await until('it to be held', async () => (await manager.getJob(first)).state === 'PAUSED');
  await worker.stop();
  const resumed = await manager.resumeJob(first);
  expect(await manager.restartJob('asked-twice')).toBe(resumed);
  const { store, backend } = await manager.parts();
  await backend.store({ taskId: resumed, state: 'SUCCESS', result: 3, traceback: null, children: [] });
  // The new job has finished before the request is repeated.
  expect(await manager.restartJob('asked-twice')).toBe(resumed);
  await store.transitions.changeMeta(first, (meta) => ({ ...meta, created_at: '2026-01-01T00:00:00+00:00' }));
  const later = await manager.restartJob('asked-twice');
  expect([first, resumed]).not.toContain(later);
  await manager.cancelJob(later);
  expect(await manager.restartJob('asked-twice')).not.toBe(later);
});

test('after a manager of 1.4.6 has died in the restart of a failed job, the next restart creates the job under the reserved id', async () => {
  await failedInPython('half-restarted', { name: 'reports.sum', args: [1, 2], kwargs: {} });
  const { store } = await manager.parts();
  await store.setRecord('half-restarted', { restartedAs: 'claimed' });
  expect(await manager.restartJob('half-restarted')).toBe('claimed');
  expect(await manager.getJob('claimed')).toMatchObject({ status: 'pending', originalJobId: 'half-restarted' });
});
