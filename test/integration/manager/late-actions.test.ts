/** What a cancel or revoke reports if it comes too late, in code, over HTTP and in the commands. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Celeriac } from '../../../src/index.ts';
import { REPLY_TIMEOUT } from '../../../src/operations/waiting/waiting-list.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { runCommand } from '../cli/run-command.ts';

const root = keyOf('root');
const redis = useRedis();
const charged: string[] = [];
const failing = new Set<string>();
const gates = new Map<string, () => void>();
let url: string;
let api: JobApi;

beforeAll(async () => {
  url = redis.freshDb();
  const app = new Celeriac('shop', { brokerUrl: url, resultBackend: url });
  app.configure({ logger: keepingLogger() });
  app.task('order', { bind: true, job: true }, async (task, order: string) => {
    await task.step('charge', () => void charged.push(order));
    if (failing.delete(order)) throw new Error('no courier');
    if (order.startsWith('approved')) await task.waitFor('approval');
    return order;
  });
  app.task('held', { bind: true }, async (task) => {
    await new Promise<void>((resolve) => void gates.set(task.request.id, resolve));
    return 'done';
  });
  autoClose(await startTestWorker(app));
  api = await startJobApi(url);
});

async function ended(status: 'completed' | 'failed', order: string = randomUUID()): Promise<string> {
  if (status === 'failed') failing.add(order);
  const id = await api.manager.createJob('order', { args: [order], jobId: order });
  await until(
    'the end of the job',
    async () => (await api.app.broker.command('HGET', `celeriac:job:${id}`, 'ended')) === '1',
  );
  // The manager's check can close the job first. The worker's own end, which sets `completedAt` again, precedes its ack.
  await until('its acknowledgement', async () =>
    (await api.app.control.listQueues({ timeout: 0.1 })).every(({ reserved }) => reserved === 0),
  );
  return id;
}

describe.each(['completed', 'failed'] as const)('the cancel of a job that has %s', (status) => {
  test('returns the job as it is', async () => {
    const before = await api.manager.getJob(await ended(status));
    expect(before).toMatchObject({ status, steps: [{ name: 'charge' }] });
    expect(await api.manager.cancelJob(before.jobId)).toEqual(before);
    expect(await api.manager.getJob(before.jobId)).toEqual(before);
  });

  test('says over HTTP and in the command that it changed nothing', async () => {
    const id = await ended(status);
    const notice = `Job ${id} had already ${status}, so the cancel changed nothing.`;
    const answer = { status: 200, body: { status, warnings: [notice] } };
    expect(await api.ask(root, 'POST', `/jobs/${id}/cancel`)).toMatchObject(answer);
    expect(await api.ask(root, 'DELETE', `/jobs/${id}`)).toMatchObject(answer);
    expect(await runCommand(url, 'jobs', 'cancel', id)).toEqual({
      code: 0,
      stdout: `${id}  ${status}\n`,
      stderr: `${notice}\n`,
    });
  });
});

test('a failed job resumes after a late cancel without repeating its steps', async () => {
  const id = await ended('failed');
  await api.manager.cancelJob(id);
  expect(await api.app.asyncResult(await api.manager.resumeJob(id)).get()).toBe(id);
  expect(charged.filter((order) => order === id)).toEqual([id]);
});

test('the cancel of a failed job that was resumed cancels its successor, without a warning', async () => {
  const id = await ended('failed', 'approved order');
  const next = await api.manager.resumeJob(id);
  const { body } = await api.ask(root, 'POST', `/jobs/${encodeURIComponent(id)}/cancel`);
  expect([body['job_id'], body['status'], body['warnings']]).toEqual([next, 'cancelled', undefined]);
  expect(await api.manager.getJob(id)).toMatchObject({ status: 'failed' });
});

test('a revoke without terminate says that a running task goes on', async () => {
  const { id } = await api.app.sendTask('held');
  await until('the task to run', () => gates.has(id));
  const notice = '1 task is already running, and goes on unless you terminate it.';
  // The notice needs the worker's reply within half a second, so only a slower request may lack it.
  const inTime = async (revoke: () => Promise<unknown>): Promise<string> => {
    let text = '';
    await until('a reply in time', async () => {
      const startedAt = performance.now();
      text = String(await revoke());
      return text.includes(notice) || performance.now() - startedAt < REPLY_TIMEOUT * 1000;
    });
    return text;
  };
  for (const path of ['/history/revoke', '/waiting/revoke']) {
    const message = await inTime(async () => (await api.ask(root, 'POST', path, { ids: [id] })).body['message']);
    expect(message).toBe(`1 task revoked. ${notice}`);
  }
  const stdout = await inTime(async () => (await runCommand(url, 'queues', 'revoke', id)).stdout);
  expect(stdout).toBe(`1 task revoked. ${notice}\n`);
  const stderr = await inTime(async () => (await runCommand(url, 'control', 'revoke', id, '--timeout', '0.3')).stderr);
  expect(stderr).toContain(notice);
  gates.get(id)?.();
  await until('its result', async () => (await api.app.asyncResult(id).state()) === 'SUCCESS');
});
