/** Steps that run other tasks, on real workers. */
import { describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/calls.mjs');

async function open(args: string[] = [], env: Record<string, string> = {}) {
  const url = server.freshDb();
  const port = testPort(url);
  const app = autoClose(
    new Celeriac('client', { brokerUrl: url, resultBackend: url, celeriacScopeHeaders: ['tenant'] }),
  );
  const manager = autoClose(new JobManager(app));
  const start = () => startWorker({ broker: url }, { app: module, args, env });
  const lines = async (start: string) =>
    ((await port.command('LRANGE', 'did', 0, -1)) as string[]).filter((line) => line.startsWith(start));
  const childOf = async (id: string) => {
    await until('the wait', async () => ((await manager.getJob(id)).waiting?.steps.length ?? 0) > 0);
    return (await manager.getJob(id)).steps?.[0]?.taskId as string;
  };
  const go = (name: string) => port.command('SET', `go:${name}`, '1');
  return { app, manager, port, start, lines, childOf, go, worker: await start() };
}

test('a parent in pool prefork leaves its only slot to its child, which inherits the scope', async () => {
  const { app, go, lines } = await open(['-P', 'prefork', '-c', '1']);
  await go('a');
  expect(await (await app.withScope({ tenant: 'acme' }, () => app.sendTask('parent', { args: ['a'] }))).get()).toBe(
    'a',
  );
  expect(await lines('a')).toEqual(['a for acme']);
});

test('a step waits for the call that it has sent, through a deploy and a pause', async () => {
  const { app, manager, worker, start, childOf, go, lines } = await open();
  const id = await manager.createJob('parent', { args: ['slow'] });
  const child = await childOf(id);
  await until('the explanation', async () =>
    (await app.why(id)).summary.includes(`step "call" waits for task ${child}`),
  );
  await worker.stop();
  await start();
  await manager.pauseJob(id);
  await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
  const next = await manager.resumeJob(id);
  expect(await childOf(next)).toBe(child);
  expect((await manager.getJob(next)).steps).toMatchObject([{ state: 'running', attempts: 1 }]);
  await go('slow');
  expect(await app.asyncResult(id).get()).toBe('slow');
  expect(await lines('slow')).toHaveLength(1);
});

test('cancelling the job revokes its child', async () => {
  const { app, manager, childOf } = await open();
  const id = await manager.createJob('parent', { args: ['never', { countdown: 3600 }] });
  const child = await childOf(id);
  await manager.cancelJob(id);
  await expect(app.asyncResult(child).get()).rejects.toMatchObject({ name: 'TaskRevokedError' });
});

test('a step waits beyond result_expires while its call is queued, and throws once the message is gone', async () => {
  const { app, port, lines } = await open([], { RESULT_EXPIRES: '1' });
  const result = await app.sendTask('parent', { args: ['lost', { queue: 'unserved' }] });
  // The outcome expires after a second, so the subscription comes first.
  const failure = result.get().catch((error: unknown) => error);
  const dueTimes = new Set<unknown>();
  await until('two checks', async () => {
    const [, score] = (await port.command('ZRANGE', 'celeriac:parked:celery', 0, 0, 'WITHSCORES')) as string[];
    return score !== undefined && dueTimes.add(score).size >= 3;
  });
  expect(await lines('parent runs')).toHaveLength(1);
  expect(await port.command('LLEN', 'unserved')).toBe(1);
  await port.command('DEL', 'unserved');
  expect(await failure).toMatchObject({ message: expect.stringContaining('has found no outcome of child') });
});

describe('a step whose child fails', () => {
  test('sends a new call for each further start, and throws the same errors again after a snooze', async () => {
    const { app, port, go, lines } = await open();
    await go('bad');
    const result = await app.sendTask('stubborn', { args: [3] });
    await until('three errors', async () => (await port.command('SCARD', 'errors')) === 4);
    await until('a snooze', async () => (await result.state()) === 'RETRY');
    await go('end');
    expect(new Set((await result.get()) as string[]).size).toBe(3);
    expect(await lines('bad')).toHaveLength(3);
  });

  test('throws the same error after a pause', async () => {
    const { app, manager, port, go, lines } = await open();
    await go('bad');
    const id = await manager.createJob('stubborn', { args: [1] });
    await until('the error', async () => (await port.command('SCARD', 'errors')) === 2);
    await manager.pauseJob(id);
    await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
    await go('end');
    await app.asyncResult(await manager.resumeJob(id)).get();
    expect(await lines('bad')).toHaveLength(1);
  });

  test('sends a new call after the resume of a job that has failed at its hard time limit', async () => {
    const { app, manager, go, lines } = await open();
    await Promise.all([go('bad'), go('end')]);
    const id = await manager.createJob('stubborn', { args: [1, 'hang'], timeLimit: 4 });
    await until('the failure', async () => (await manager.getJob(id)).status === 'failed');
    await app.asyncResult(await manager.resumeJob(id)).get();
    expect(await lines('bad')).toHaveLength(2);
  });

  test('sends a new call after a retry, and after the resume of the failed job', async () => {
    const { app, manager, port, go, lines } = await open();
    await Promise.all([go('bad'), go('end')]);
    await (await app.sendTask('stubborn', { args: [1, 'retry'] })).get();
    expect(await lines('bad')).toHaveLength(2);
    const id = await manager.createJob('stubborn', { args: [1, 'fail'] });
    await until('the failure', async () => (await manager.getJob(id)).status === 'failed');
    await expect(app.asyncResult(await manager.resumeJob(id)).get()).rejects.toThrow('refused');
    expect(await lines('bad')).toHaveLength(4);
    expect(await port.command('SCARD', 'errors')).toBe(5);
  });
});
