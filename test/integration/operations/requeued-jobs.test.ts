/** A job is pending from the requeue of its dead letter on, so each action treats it as a queued job. */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { SEND_RERUN } from '../../../src/features/history/scripts.ts';
import { Celeriac, chain, JobManager } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let url: string;
let app: Celeriac;
let jobs: JobManager;

const clientOf = (at: string): Celeriac => autoClose(new Celeriac('left', { brokerUrl: at, resultBackend: at }));

beforeAll(async () => {
  url = server.freshDb();
  app = clientOf(url);
  jobs = autoClose(new JobManager(app));
  await startWorker({ broker: url }, { app: join(import.meta.dirname, '../../fixtures/apps/left-behind.mjs') });
});

const reaches = (id: string, status: string): Promise<void> =>
  until(`job ${id} to be ${status}`, async () => (await jobs.findJob(id))?.status === status);

/** Returns a chain whose first job is a dead letter, and would succeed in a second run. */
async function failedChain() {
  const [gate, id] = [closedGate(), randomUUID()];
  const first = app.signature('left.dead-job', { args: [gate.path], taskId: id });
  const last = await chain(first, app.signature('tasks.echo')).applyAsync();
  await until('the dead letter', async () => (await app.deadLetters.get(id)) !== null);
  await reaches(id, 'failed');
  gate.open();
  return { id, last, runs: () => readFileSync(`${gate.path}.runs`).length };
}

/** Requeues the job, and keeps it in its queue during `act`. */
async function whileQueued(id: string, act: () => Promise<unknown>): Promise<void> {
  await app.control.cancelConsumer('celery', { reply: true, limit: 1, timeout: 10 });
  try {
    expect(await app.deadLetters.requeue([id])).toHaveLength(1);
    await act();
  } finally {
    await app.control.addConsumer('celery', { reply: true, limit: 1, timeout: 10 });
  }
}

test('a requeued job is pending, cannot be restarted or resumed, and runs once', async () => {
  const { id, last, runs } = await failedChain();
  await whileQueued(id, async () => {
    expect(await jobs.getJob(id)).toMatchObject({ status: 'pending', state: 'PENDING', completedAt: null });
    expect((await jobs.listJobs({ status: 'pending' })).jobs).toMatchObject([{ jobId: id, error: null }]);
    for (const action of ['restartJob', 'resumeJob'] as const)
      await expect(jobs[action](id)).rejects.toMatchObject({ name: 'JobConflictError', status: 'pending' });
  });
  expect([await last.get({ timeout: 30 }), runs()]).toEqual(['done', 2]);
  await reaches(id, 'completed');
});

test('a requeued job that is cancelled does not run, and fails its chain', async () => {
  const { id, last, runs } = await failedChain();
  await whileQueued(id, async () => expect((await jobs.cancelJob(id)).status).toBe('cancelled'));
  await expect(last.get({ timeout: 30 })).rejects.toThrow('revoked');
  expect([(await jobs.getJob(id)).status, runs()]).toEqual(['cancelled', 1]);
});

test('a requeued job that is paused waits for its resume, and continues its chain', async () => {
  const { id, last, runs } = await failedChain();
  await whileQueued(id, async () => expect((await jobs.pauseJob(id)).status).toBe('paused'));
  await until('the job to be shelved', async () => (await app.asyncResult(id).state()) === 'PAUSED');
  expect(runs()).toBe(1);
  await jobs.resumeJob(id);
  expect([await last.get({ timeout: 30 }), runs()]).toEqual(['done', 2]);
});

test.each(['a manager', 'a second requeue'])('%s sends the job if the requeue ends before its send', async (by) => {
  const { id, runs } = await failedChain();
  const proxy = await Proxy.start(url);
  proxy.fail(calls(SEND_RERUN));
  await expect(clientOf(proxy.url).deadLetters.requeue([id])).rejects.toThrow();
  expect([(await jobs.getJob(id)).status, runs()]).toEqual(['pending', 1]);
  if (by === 'a manager') await app.broker.command('HINCRBY', `celeriac:job:${id}`, 'requeued_at', -60_000);
  else expect(await app.deadLetters.requeue([id])).toHaveLength(1);
  await until('the job to complete', async () =>
    (await jobs.listJobs({ status: 'completed' })).jobs.some(({ jobId }) => jobId === id),
  );
  expect([await app.deadLetters.get(id), runs()]).toEqual([null, 2]);
});
