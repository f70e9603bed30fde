/** A job's status while its stored state lags behind: after an end that stored nothing, and at the start of a retry. */
import { expect, test } from '@jest/globals';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { testPort } from '../../../support/channel.ts';
import { onCleanup, useRedis } from '../../../support/fixture.ts';
import { snapshot } from '../../../support/lost-writes.ts';
import { Proxy } from '../../../support/proxy.ts';
import { openShop } from '../../../support/shop.ts';
import { closesRecord, splitEnd } from '../../../support/split-end.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();

/** The worker reaches Redis through the proxy, and the client directly. */
async function open(settings = {}) {
  const url = server.freshDb();
  const proxy = await Proxy.start(url);
  const [redis, gate] = [testPort(url), Promise.withResolvers<undefined>()];
  const [worker, client] = [openShop(proxy.url, settings), openShop(url, settings)];
  const start = async (): Promise<void> => {
    await worker.start();
    onCleanup(() => gate.resolve(undefined));
  };
  const ended = (id: string, status: string) =>
    until(`the end as ${status}`, async () => (await redis.command('HGET', keys.record(id), 'ended_as')) === status);
  return { ...client, proxy, redis, gate, ofWorker: worker.app, start, ended };
}

test.each([
  ['completed', false],
  ['failed', false],
  ['failed', true],
])('a job is %s if Redis has lost its outcome but has its end (acksLate: %s)', async (status, acksLate) => {
  const { app, jobs, proxy, redis, gate, ofWorker, start, ended } = await open();
  let hasBegun = false;
  ofWorker.task('job', { job: true, acksLate }, async () => {
    hasBegun = true;
    await gate.promise;
    await splitEnd(redis, 'id');
    if (status === 'failed') throw new Error('no');
  });
  await start();
  const result = await app.sendTask('job', { taskId: 'id' });
  // STARTED precedes an early acknowledgment, which Redis must not lose.
  await until('the start', async () => hasBegun && (await result.state()) === 'STARTED');
  const lose = await snapshot(redis);
  const closing = proxy.hold('command', closesRecord);
  gate.resolve(undefined);
  await closing;
  await lose(proxy);
  await ended(result.id, status);
  expect(await jobs.getJob(result.id)).toMatchObject({ status, state: 'STARTED' });
});

test('an error that an earlier call has stored does not hide the end of a call that ignores its result', async () => {
  const settings = { task_ignore_result: true, task_store_errors_even_if_ignored: true };
  const { app, jobs, ofWorker, start, ended } = await open(settings);
  ofWorker.task('job', { job: true }, (fails: boolean) => (fails ? Promise.reject(new Error('no')) : 1));
  await start();
  await app.sendTask('job', { args: [true], taskId: 'id' });
  await ended('id', 'failed');
  await app.sendTask('job', { args: [false], taskId: 'id' });
  await ended('id', 'completed');
  expect(await jobs.getJob('id')).toMatchObject({ status: 'completed', error: null });
});

test('a new call under the id of a job that has ignored its result is running', async () => {
  const { app, jobs, gate, ofWorker, start, ended } = await open({ task_ignore_result: true });
  const again = Promise.withResolvers<undefined>();
  ofWorker.task('job', { bind: true, job: true }, async (task, fails: boolean) => {
    await task.progress(1, 2);
    await task.checkpoint.save({ next: 1 });
    if (fails) throw new Error('no');
    again.resolve(undefined);
    await gate.promise;
  });
  await start();
  await app.sendTask('job', { args: [true], taskId: 'id' });
  await ended('id', 'failed');
  await until('the worker to release the job', async () => (await app.why('id')).place === 'ended');
  expect((await app.why('id')).advice).toContain('resume');
  await app.sendTask('job', { args: [false], taskId: 'id' });
  await again.promise;
  expect((await jobs.getJob('id')).status).toBe('running');
  gate.resolve(undefined);
  await ended('id', 'completed');
  await app.control.revoke('id', { reply: true, limit: 1, timeout: 60 });
  expect((await jobs.getJob('id')).status).toBe('completed');
});

test('a job whose next attempt has started is running until it has stopped, so a resume repeats no step', async () => {
  const { app, jobs, gate, ofWorker, start, reaches } = await open();
  const effects: string[] = [];
  ofWorker.task('job', { bind: true, job: true }, async (task) => {
    if (task.request.retries === 0) throw task.retry({ countdown: 0.2 });
    await task.step('charge', async () => {
      effects.push('charge');
      await gate.promise;
    });
    await task.step('mail', () => void effects.push('mail'));
  });
  await start();
  const id = await jobs.createJob('job');
  await until('the second attempt', () => effects.length > 0);
  // The first attempt's worker may store its state after the second has started.
  await (await app.backend()).store({ taskId: id, state: 'RETRY', result: null });
  expect(await jobs.pauseJob(id)).toMatchObject({ status: 'running', state: 'RETRY' });
  await jobs.resumeJob(id);
  gate.resolve(undefined);
  await reaches(id, 'completed');
  expect(effects).toEqual(['charge', 'mail']);
});
