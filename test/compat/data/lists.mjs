#!/usr/bin/env node
/**
 * Checks the data that format 16 added to jobs: the additions and hashes of lists, the sends and first failures of steps,
 * and the marks of a checkpoint.
 *
 *   node lists.mjs <built checkout>                      opens each lists.rdb beside this file
 *   node lists.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { item, makeOrCheck, openProgram, reach, saveDump } from '../lib/dumps.mjs';
import { until } from '../lib/processes.mjs';
import { openRedis } from '../lib/resp.mjs';

// While the dump is made, the job `crashed` is killed, `paused` is paused, and the others fail.
const PROGRAM = `
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, JobManager } from 'celeriac';
export const app = new Celeriac('shop', { celeriacLeaseSeconds: 2, celeriacRecoveryInterval: 0.2 });
export const manager = new JobManager(app);
const isMaking = process.env.COMPAT_MAKING !== undefined;
const job = (name, handler) => app.task(name, { bind: true, job: true }, handler);
const interrupt = () => {
  if (isMaking) throw new Error('interrupted');
};
const echo = app.task('echo', (value) => value);

// The whole checkpoint has 160 ids, and additions have the next 90.
job('crashed', async (task) => {
  const rows = Array.from({ length: 300 }, (_, id) => ({ id }));
  const did = [];
  async function each({ id }) {
    if (isMaking && id === 255) await app.broker.command('SET', 'reached', 1).then(() => sleep(600_000));
    did.push(id);
    return id;
  }
  const { results } = await task.step('rows', () => task.processWithCheckpoints(rows, each, { every: 10, collect: true }));
  return { first: did[0], results };
});

for (const name of ['unchanged', 'changed'])
  job(name, async (task) => {
    const did = [];
    const words = [name === 'changed' && !isMaking ? 'other' : 'a', 'b', 'c'];
    await task.step('words', () => task.processWithCheckpoints(words, (word) => (word === 'c' && interrupt(), did.push(word))));
    return did;
  });

job('sent', async (task) => {
  const ofStep = await task.step('send', () => echo.delay(isMaking ? 'old' : 'new'));
  const { results } = await task.step('items', () =>
    task.processWithCheckpoints([0, 1], (row) => (row === 1 && interrupt(), echo.delay(isMaking ? 'old' : 'new')), { collect: true }),
  );
  return [ofStep, ...results].map(({ id }) => id);
});

job('refunded', async (task) => {
  try {
    return await task.step('ship', () => (interrupt(), 'shipped'));
  } catch (error) {
    await task.step('refund', () => 'refunded');
    throw error;
  }
});

job('paused', async (task) => {
  while (isMaking) await task.pausePoint({ next: 2 }).then(() => sleep(20));
  const before = await task.checkpoint.load();
  await task.pausePoint({ next: 3 });
  return [before, await task.checkpoint.load()];
});

app.task('succeeded', { bind: true }, async (task) => {
  if (isMaking) return task.checkpoint.save({ next: 2 });
  await app.broker.command('SET', 'loaded', JSON.stringify(await task.checkpoint.load()));
});
`;
const FAILED = ['unchanged', 'changed', 'sent', 'refunded'];

await makeOrCheck('lists.rdb', make, check);

async function make(server, file) {
  const { app, manager, worker } = await openProgram(PROGRAM, server, 'celery', { COMPAT_MAKING: '1' });
  const [broker, results] = [await openRedis(server.port, 0), await openRedis(server.port, 1)];
  const is = (id, status) => reach(`${id} is ${status}`, async () => (await manager.getJob(id)).status === status);

  for (const name of [...FAILED, 'paused', 'crashed']) await manager.createJob(name, { jobId: name });
  for (const name of FAILED) await is(name, 'failed');
  await is('paused', 'running');
  await manager.pauseJob('paused');
  await is('paused', 'paused');
  await (await app.sendTask('succeeded', { taskId: 'succeeded' })).get({ timeout: 60 });
  await reach('the list hangs', () => broker.call('EXISTS', 'reached'));
  await reach('the list has nine additions', async () =>
    (await results.call('HKEYS', 'celeriac:job-results:crashed')).some((field) => field.endsWith('celeriac:added:8')),
  );
  await manager.close();
  await app.close();
  await worker.stop('SIGKILL');
  await saveDump(server, file);
}

async function check(server) {
  const { app, manager } = await openProgram(PROGRAM, server, 'celery');
  const broker = await openRedis(server.port, 0);
  const get = (id) => app.asyncResult(id).get({ timeout: 60 });
  const resumed = async (id, options) => get(await manager.resumeJob(id, options));

  await item('the additions of a list whose worker was killed', () => get('crashed'), {
    first: 250,
    results: [...Array(300).keys()],
  });
  await item('the hash of items without ids, if they are unchanged', () => resumed('unchanged'), ['c']);
  await item(
    'the hash of items without ids, if one has changed',
    () => resumed('changed').catch(({ message }) => message.includes('continuing by position would skip items')),
    true,
  );
  await item('the results of sends in a step and an item', async () => Promise.all((await resumed('sent')).map(get)), [
    'old',
    'old',
    'new',
  ]);
  await item('the first failure of a step', () => resumed('refunded').catch(({ handledSteps }) => handledSteps), [
    { step: 'ship', followedBy: 'refund' },
  ]);
  await item('the repeat of that step', () => resumed('refunded', { repeat: ['ship'] }), 'shipped');
  await item('a position that only a pause has saved', () => resumed('paused'), [{ next: 2 }, null]);
  await app.sendTask('succeeded', { taskId: 'succeeded' });
  await item('the checkpoint of a task that has succeeded', () => until(() => broker.call('GET', 'loaded')), 'null');
  await manager.close();
  await app.close();
}
