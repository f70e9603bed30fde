#!/usr/bin/env node
/**
 * Checks the data that format 13 added: the mark that says who has saved a checkpoint.
 *
 *   node marks.mjs <built checkout>                      opens each marks.rdb beside this file
 *   node marks.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { item, makeOrCheck, openProgram, saveDump } from '../lib/dumps.mjs';
import { until } from '../lib/processes.mjs';
import { openRedis } from '../lib/resp.mjs';

// While the dump is made, each job saves a checkpoint and fails. A job is named after the mark of that checkpoint, but
// only formats 13 to 15 have the mark `hook`.
const PROGRAM = `
import { Celeriac, JobManager } from 'celeriac';
export const app = new Celeriac('shop');
export const manager = new JobManager(app);
const isMaking = process.env.COMPAT_MAKING !== undefined;

function job(name, save, goOn, options = {}) {
  app.task(name, { bind: true, job: true, ...options }, async (task) => {
    if (!isMaking) return goOn(task);
    await save(task);
    throw new Error('interrupted');
  });
}
async function list(task) {
  const did = [];
  await task.processWithCheckpoints([0, 1, 2, 3], (row) => did.push(row));
  return did;
}
async function report(task) {
  const before = await task.checkpoint.load();
  await task.progress(3, 4);
  return [before, (await task.checkpoint.load()).current];
}

job('progress', (task) => task.progress(2, 4), async (task) => [(await task.checkpoint.load()).current, await list(task)], {
  checkpointOnProgress: isMaking || undefined,
});
job('handler', (task) => task.checkpoint.save({ current: 2, total: 4, timestamp: new Date().toISOString() }), list);
job('hook', () => null, report, { onFailure: (task) => task.checkpoint.save({ note: 'failed' }) });
`;

await makeOrCheck('marks.rdb', make, check);

async function make(server, file) {
  const { app, manager, worker } = await openProgram(PROGRAM, server, 'celery', { COMPAT_MAKING: '1' });
  for (const name of ['progress', 'handler', 'hook']) {
    await manager.createJob(name, { jobId: name });
    const { status } = await until(
      () => manager.getJob(name),
      (job) => job.status === 'failed',
      60,
    );
    if (status !== 'failed') throw new Error(`the job ${name} is ${status}`);
  }
  await manager.close();
  await app.close();
  await worker.stop();
  await saveDump(server, file);
}

async function check(server) {
  const { app, manager } = await openProgram(PROGRAM, server, 'celery');
  const resumed = async (id) => app.asyncResult(await manager.resumeJob(id)).get({ timeout: 60 });

  await item('progress, which a list ignores', () => resumed('progress'), [2, [0, 1, 2, 3]]);
  await item("a handler's position with the fields of progress", () => resumed('handler'), [2, 3]);
  const results = await openRedis(server.port, 1);
  const isMarked = JSON.parse(await results.call('GET', 'checkpoint:hook')).saved_by === 'hook';
  await item("a hook's note, which progress replaces if it has that mark", () => resumed('hook'), [
    { note: 'failed' },
    isMarked ? 3 : null,
  ]);
  await manager.close();
  await app.close();
}
