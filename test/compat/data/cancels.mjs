#!/usr/bin/env node
/**
 * Checks the data that format 14 added: the claim of the event of a job that was cancelled while paused.
 *
 *   node cancels.mjs <built checkout>                      opens each cancels.rdb beside this file
 *   node cancels.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { item, makeOrCheck, openProgram, saveDump } from '../lib/dumps.mjs';
import { until } from '../lib/processes.mjs';
import { openRedis } from '../lib/resp.mjs';

// While the dump is made, the job pauses itself.
const PROGRAM = `
import { Celeriac, JobManager } from 'celeriac';
export const app = new Celeriac('shop', { workerSendTaskEvents: true });
export const manager = new JobManager(app);

app.task('report', { bind: true, job: true }, async (task) => {
  if (process.env.COMPAT_MAKING !== undefined) await manager.pauseJob(task.request.id);
  await task.pausePoint();
  return 'done';
});
`;

await makeOrCheck('cancels.rdb', make, check);

async function make(server, file) {
  const { app, manager, worker } = await openProgram(PROGRAM, server, 'celery', { COMPAT_MAKING: '1' });
  const results = await openRedis(server.port, 1);
  const awaitField = async (field) => {
    const read = () => results.call('HEXISTS', 'celeriac:job:cancelled', field);
    if (!(await until(read, Boolean, 60))) throw new Error(`the job's record has no ${field}`);
  };
  await manager.createJob('report', { jobId: 'cancelled' });
  await awaitField('held_at');
  await manager.cancelJob('cancelled');
  await awaitField('idle_cancel_reported');
  await manager.close();
  await app.close();
  await worker.stop();
  await saveDump(server, file);
}

async function check(server) {
  const { app, manager } = await openProgram(PROGRAM, server, 'celery');
  const restarted = async () => app.asyncResult(await manager.restartJob('cancelled')).get({ timeout: 60 });

  await item(
    'a cancelled job whose event is claimed',
    async () => (await manager.getJob('cancelled')).status,
    'cancelled',
  );
  await item('its restart', restarted, 'done');
  await manager.close();
  await app.close();
}
