/** Reruns of tasks that have sent other tasks. No order of reruns and resumes may charge an order twice. */
import { expect, test } from '@jest/globals';
import { Celeriac, chain, JobManager } from '../../../../src/index.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startJobApi, keyOf } from '../../../support/job-api.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
/** The console recognizes this refusal by its beginning. */
const LEFT_OUT = expect.stringContaining(' cannot run again with others: the task that sent it runs again');

async function shop() {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger() });
  const bank = { isUp: false, charges: [] as string[] };
  const charge = app.task('charge', (order: string) => {
    if (!bank.isUp) throw new Error('the bank is down');
    return bank.charges.push(order);
  });
  const order = app.task('order', { bind: true }, (task, id: string) => task.call('charge', charge.s(id)));
  const basket = app.task('basket', { bind: true }, (task, id: string) => task.call('order', order.s(id)));
  const job = app.task('job', { bind: true, job: true }, (task, id: string) => task.call('charge', charge.s(id)));
  const retried = { bind: true, job: true, autoretryFor: [Error], maxRetries: 1, defaultRetryDelay: 0 } as const;
  app.task('patient', retried, (task) => task.call('charge', charge.s('a')));
  app.task('down', () => Promise.reject(new Error('still down')));
  autoClose(await startTestWorker(app, { concurrency: 4 }));
  /** Waits for this many failures, and returns their ids by task name. */
  const failures = async (count: number): Promise<Record<string, string>> => {
    await until('the failures', async () => (await app.history.list({ state: 'FAILURE' })).total === count);
    const { tasks } = await app.history.list({ state: 'FAILURE' });
    return Object.fromEntries(tasks.map(({ name = '', id }) => [name, id]));
  };
  return { app, url, bank, charge, order, basket, job, failures };
}

test('a bulk rerun sends only the topmost of the failed tasks, and a later one sends none of the others', async () => {
  const { app, bank, basket, failures } = await shop();
  const result = await basket.delay('a');
  const { order = '', charge = '' } = await failures(3);
  bank.isUp = true;
  const report = {
    sent: [{ taskId: result.id, notes: [expect.stringContaining('It starts over')] }],
    refused: [order, charge].map((taskId) => ({ taskId, reason: LEFT_OUT })),
  };
  expect(await app.history.rerunAll([charge, order, result.id], { dryRun: true })).toMatchObject(report);
  expect(await app.history.rerunAll({})).toMatchObject(report);
  await app.asyncResult(result.id).get();
  expect((await app.history.rerunAll({})).sent).toEqual([]);
  expect(bank.charges).toEqual(['a']);
  expect((await app.history.rerunAll([charge], { dryRun: true })).sent).toMatchObject([
    { notes: [expect.stringContaining('has run again since')] },
  ]);
});

test('the child of a job is rerun until the job is resumed, which is the advice for the job', async () => {
  const { app, url, bank, job, failures } = await shop();
  const { id } = await job.delay('a');
  const { charge } = await failures(2);
  bank.isUp = true;
  expect(await app.history.rerunAll({}, { dryRun: true })).toMatchObject({
    sent: [{ taskId: charge }],
    refused: [{ taskId: id, reason: expect.stringContaining('so resume it instead') }],
  });
  const manager = autoClose(new JobManager(app));
  await until('its end', async () => (await app.broker.command('HEXISTS', `celeriac:job:${id}`, 'ended')) === 1);
  const next = await manager.resumeJob(id);
  await app.asyncResult(next).get();
  await expect(app.history.rerun(id)).rejects.toThrow(`has been resumed as ${next}`);
  const api = await startJobApi(url);
  const { body } = await api.ask(keyOf('root'), 'POST', '/history/rerun', { filter: { name: 'charge' } });
  expect(body).toMatchObject({ sent: [], refused: [{ id: charge, reason: LEFT_OUT }] });
  expect(bank.charges).toEqual(['a']);
});

test('a task that fails after the rerun of its sender is rerun', async () => {
  const { app, bank, charge, failures } = await shop();
  await chain(charge.si('a'), app.signature('down', { immutable: true })).applyAsync();
  await failures(1);
  bank.isUp = true;
  await app.history.rerunAll({});
  await until('the next failure', async () => (await app.history.list({ state: 'FAILURE', name: 'down' })).total === 1);
  expect((await app.history.rerunAll({}, { dryRun: true })).sent).toMatchObject([{ taskName: 'down' }]);
});

test('a bulk rerun leaves out the calls that a retry of their parent has replaced', async () => {
  const { app, bank, charge, failures } = await shop();
  const { id } = await app.sendTask('patient');
  await failures(3);
  bank.isUp = true;
  const manager = autoClose(new JobManager(app));
  const last = (await manager.getJob(id)).steps?.[0]?.taskId as string;
  expect(await app.history.rerunAll({ name: charge.name })).toMatchObject({
    sent: [{ taskId: last }],
    refused: [{ reason: expect.stringContaining('no longer waits') }],
  });
  await app.asyncResult(await manager.resumeJob(id)).get();
  expect(bank.charges).toEqual(['a']);
});
