#!/usr/bin/env node
/**
 * Checks the data that format 6 added: the call that owns progress, steps that are tasks, items that finished ahead of a
 * cursor, and priorities in wait lists.
 *
 *   node calls.mjs <built checkout>                      opens each calls.rdb beside this file
 *   node calls.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { skipWaitAfterRestart } from '../lib/dead-workers.mjs';
import { item, makeOrCheck, openProgram, saveDump } from '../lib/dumps.mjs';
import { sleep, until } from '../lib/processes.mjs';
import { openRedis } from '../lib/resp.mjs';

// While the dump is made, no worker consumes the queue "python", so a child that is sent there keeps its parent waiting.
const PROGRAM = `
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, JobManager } from 'celeriac';
export const app = new Celeriac('shop');
export const manager = new JobManager(app);
const isMaking = process.env.COMPAT_MAKING !== undefined;
const era = isMaking ? 'old' : 'new';

app.task('child', (sentBy) => [sentBy, era]);
for (const job of [true, false]) app.task(job ? 'parent-job' : 'parent-task', { bind: true, job, acksLate: true }, async (task) => [
  await task.call('first', app.signature('child', { args: [era] })),
  await task.call('second', app.signature('child', { args: [era], queue: 'python' })),
]);

async function* after(last) {
  for (let id = last + 1; id <= 4; id += 1) yield id;
}
app.task('ahead', { bind: true, job: true }, async (task) => {
  const did = [];
  await task.step('walk', () => task.processWithCursor({ start: 0, read: after, cursorOf: (id) => id }, async (id) => {
    if (isMaking && id === 1) { await sleep(1000); throw new Error('interrupted'); }
    did.push(id);
  }, { concurrency: 4 }));
  return did;
});

app.task('owned', { bind: true }, async (task, word) => {
  const stored = await task.step('prepare', () => era + ' ' + word);
  if (isMaking) throw new Error('interrupted');
  return stored;
});

const started = [];
app.task('limited', { limits: { concurrency: 1 }, acksLate: true }, async (name) => {
  if (isMaking) await sleep(600_000);
  started.push(name);
  return started.filter((each) => each !== 'holder');
});
`;

await makeOrCheck('calls.rdb', make, check);

/** Saves the dump while the worker runs, so that the dump is what a crash would leave. */
async function make(server, file) {
  const { app, manager } = await openProgram(PROGRAM, server, 'celery', { COMPAT_MAKING: '1' });
  const broker = await openRedis(server.port, 0);
  await manager.createJob('parent-job', { jobId: 'parent-job' });
  await app.sendTask('parent-task', { taskId: 'parent-task' });
  await manager.createJob('ahead', { jobId: 'ahead' });
  for (const taskId of ['same', 'other'])
    await (await app.sendTask('owned', { args: ['a'], taskId })).get({ propagate: false, timeout: 60 });
  for (const [name, priority] of [
    ['holder', 0],
    ['late', 9],
    ['urgent', 0],
  ]) {
    await app.sendTask('limited', { args: [name], taskId: name, priority });
    await sleep(2000);
  }
  const { status } = await until(
    () => manager.getJob('ahead'),
    (job) => job.status === 'failed',
    60,
  );
  if (status !== 'failed' || (await broker.call('LLEN', 'python')) !== 2)
    throw new Error('the jobs have not reached the states to be dumped');

  await saveDump(server, file);
  await manager.close();
  await app.close();
}

async function check(server) {
  await skipWaitAfterRestart(server);
  // A waiting step gives up after result_expires, and the dump is older than the default.
  const { app, manager } = await openProgram(PROGRAM, server, 'celery,python', {
    CELERY_RESULT_EXPIRES: String(20 * 365 * 86_400),
  });
  const outcome = (id) => app.asyncResult(id).get({ timeout: 120 });
  const again = async (taskId, word) => {
    await app.asyncResult(taskId).forget();
    return (await app.sendTask('owned', { args: [word], taskId })).get({ timeout: 60 });
  };

  const both = [
    ['old', 'old'],
    ['old', 'new'],
  ];
  await item('a job that waits for the child that it has sent', () => outcome('parent-job'), both);
  await item('a plain task that does the same', () => outcome('parent-task'), both);
  await item('items that finished ahead of a cursor', async () => outcome(await manager.resumeJob('ahead')), [1]);
  await item('steps belong to their call', async () => [await again('same', 'a'), await again('other', 'b')], [
    'old a',
    'new b',
  ]);
  await item('a wait list in the order of priorities', () => outcome('late'), ['urgent', 'late']);
  await manager.close();
  await app.close();
}
