#!/usr/bin/env node
/**
 * Checks the data that format 15 added: the end of a job whose outcome is not stored.
 *
 *   node ends.mjs <built checkout>                      opens each ends.rdb beside this file
 *   node ends.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { item, makeOrCheck, openProgram, saveDump } from '../lib/dumps.mjs';
import { until } from '../lib/processes.mjs';
import { openRedis } from '../lib/resp.mjs';

// While the dump is made, the job `failed` throws.
const PROGRAM = `
import { Celeriac, JobManager } from 'celeriac';
export const app = new Celeriac('shop', { taskIgnoreResult: true });
export const manager = new JobManager(app);

app.task('report', { bind: true, job: true }, async (task) => {
  await task.progress(1, 2);
  if (process.env.COMPAT_MAKING !== undefined && task.request.id === 'failed') throw new Error('no');
});
`;
const STATUSES = ['completed', 'failed'];

await makeOrCheck('ends.rdb', make, check);

async function make(server, file) {
  const { app, manager, worker } = await openProgram(PROGRAM, server, 'celery', { COMPAT_MAKING: '1' });
  const results = await openRedis(server.port, 1);
  for (const jobId of STATUSES) {
    await manager.createJob('report', { jobId });
    const read = () => results.call('HEXISTS', `celeriac:job:${jobId}`, 'unstored');
    if (!(await until(read, Boolean, 60))) throw new Error(`the record of job ${jobId} has no unstored`);
  }
  await manager.close();
  await app.close();
  await worker.stop();
  await saveDump(server, file);
}

async function check(server) {
  const { app, manager } = await openProgram(PROGRAM, server, 'celery');
  const statusOf = async (id) => (await manager.getJob(id)).status;
  const resumed = async () => {
    const id = await manager.resumeJob('failed');
    await until(
      () => statusOf(id),
      (status) => status === 'completed',
      60,
    );
    return statusOf(id);
  };

  for (const status of STATUSES) await item(`a ${status} job without an outcome`, () => statusOf(status), status);
  await item('the resume of the failed one', resumed, 'completed');
  await manager.close();
  await app.close();
}
