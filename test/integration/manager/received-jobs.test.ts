/** Jobs sent by another program, between their receipt and their start. No manager maintains the index. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Celeriac, chain, chord, JobManager, type AsyncResult } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let redis: RedisPort;
let app: Celeriac;
let manager: JobManager;
const runs: string[] = [];
const gate = Promise.withResolvers<undefined>();

beforeAll(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  app = autoClose(new Celeriac('jobs', { brokerUrl: url, resultBackend: url }));
  app.task('import', { job: true, limits: { concurrency: 1, by: 'shop' } }, async (shop: string, note: string) => {
    runs.push(note);
    if (note === 'slow') await gate.promise;
    return shop;
  });
  app.task('next', (value: unknown) => value);
  manager = autoClose(new JobManager(app));
  autoClose(await startTestWorker(app, { concurrency: 4 }));
});
afterAll(() => {
  gate.resolve(undefined);
});

const reaches = (id: string, status: string): Promise<unknown> =>
  until(`job ${id} to be ${status}`, async () => (await manager.findJob(id))?.status === status);
const mark = (id: string): Promise<unknown> => redis.command('SET', `job_meta:${id}`, '{"paused": true}');
const resume = (id: string): Promise<AsyncResult> =>
  app.sendTask('import', { kwargs: { resume_from: {}, original_job_id: id } });

/** Sends a delayed job as part of a canvas, and waits until a worker has parked it. */
async function sendIn(canvas: 'chord' | 'chain'): Promise<{ id: string; whole: AsyncResult }> {
  const id = randomUUID();
  const [job, next] = [
    app.signature('import', { args: [id, 'part'], taskId: id, countdown: 3600 }),
    app.signature('next'),
  ];
  const whole = await (canvas === 'chord' ? chord([job], next) : chain(job, next)).applyAsync();
  await reaches(id, 'scheduled');
  await until('it to be parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 1);
  return { id, whole };
}

/** Revokes a parked job, and waits until its worker has seen that. */
async function revoke(id: string): Promise<void> {
  await app.control.revoke(id);
  await until('the worker to act', async () => {
    const noted = (await redis.command('HMGET', `celeriac:job:${id}`, 'revoked_at', 'held_at')) as unknown[];
    return noted.some((value) => value !== null);
  });
}

test.each([
  ['chord', 'before'],
  ['chain', 'after'],
] as const)(
  'pausing a job by revoking it does not fail its %s, if the paused flag is set %s the revoke',
  async (canvas, when) => {
    const { id, whole } = await sendIn(canvas);
    if (when === 'before') await mark(id);
    await revoke(id);
    if (when === 'after') await mark(id);
    await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
    expect(await whole.state()).toBe('PENDING');
    await resume(id);
    expect(await whole.get({ timeout: 60 })).toEqual(canvas === 'chord' ? [id] : id);
  },
);

test('revoking a job without a paused flag fails its chord after the grace period', async () => {
  const { id, whole } = await sendIn('chord');
  await revoke(id);
  await expect(whole.get({ timeout: 60 })).rejects.toThrow('revoked');
  await reaches(id, 'cancelled');
});

test('a job that waits for a limit is listed, and can be cancelled, or paused and resumed', async () => {
  const headers = { metadata: { user_id: 'ann' } };
  const send = (note: string): Promise<AsyncResult> => app.sendTask('import', { args: ['acme', note], headers });
  const [slow, cancelled, paused] = [await send('slow'), await send('cancelled'), await send('paused')];
  await reaches(slow.id, 'running');
  await until('two to wait', async () => (await redis.command('ZCARD', 'celeriac:waiting:celery')) === 2);
  const { jobs } = await manager.listJobs({ userId: 'ann', status: 'pending' });
  expect(new Set(jobs.map(({ jobId }) => jobId))).toEqual(new Set([cancelled.id, paused.id]));
  await manager.cancelJob(cancelled.id);
  await manager.pauseJob(paused.id);
  const successor = await resume(paused.id);
  await reaches(paused.id, 'resumed');
  // The resumed job gets its limit key from the original arguments, so it waits too.
  expect(runs).not.toContain('paused');
  gate.resolve(undefined);
  expect([await successor.get({ timeout: 60 }), await paused.get({ timeout: 60 })]).toEqual(['acme', 'acme']);
  expect(runs.filter((note) => note !== 'part')).toEqual(['slow', 'paused']);
});

test('a worker removes expired jobs from the index', async () => {
  const url = server.freshDb();
  const brief = autoClose(
    new Celeriac('brief', {
      brokerUrl: url,
      resultBackend: url,
      resultExpires: 1,
      celeriacJobMetaExpires: 1,
    }),
  );
  const task = brief.task('job', { job: true }, () => 1);
  autoClose(await startTestWorker(brief));
  const port = testPort(url);
  await task.applyAsync({ headers: { metadata: { user_id: 'ann', job_type: 'import' } } });
  const sets = async (): Promise<string[]> =>
    ((await port.command('KEYS', 'celeriac:jobs:*')) as string[]).filter((key) => !key.endsWith(':pruned'));
  await until('the job to be listed', async () => (await sets()).includes('celeriac:jobs:user:ann'));
  await until('the index to be empty', async () => (await sets()).length === 0);
  expect(await port.command('KEYS', '*job:*')).toEqual([]);
});
