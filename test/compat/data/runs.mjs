#!/usr/bin/env node
/**
 * Checks the data that format 16 added to the broker: the run records of a dead worker, the time of a canvas, an
 * interrupted purge, and a beat's last runs. The Python lock of a paused job is here too.
 *
 *   node runs.mjs <built checkout>                      opens each runs.rdb beside this file
 *   node runs.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { item, makeOrCheck, openProgram, reach, saveDump } from '../lib/dumps.mjs';
import { folder, until } from '../lib/processes.mjs';
import { openRedis } from '../lib/resp.mjs';

// While the dump is made, the queue `later` has no worker, and the worker is killed while `hang` runs.
const PROGRAM = `
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, JobManager, chain } from 'celeriac';
const isMaking = process.env.COMPAT_MAKING !== undefined;
export const app = new Celeriac('shop', {
  celeriacLeaseSeconds: 1,
  celeriacRecoveryInterval: 0.2,
  beatSchedule: { tick: { task: 'echo', schedule: 1, args: [0], options: { queue: 'beat' } } },
});
export const manager = new JobManager(app);

const echo = app.task('echo', (value) => value);
const hang = app.task('hang', () => app.broker.command('SET', 'hanging', 1).then(() => sleep(600_000)));
const errback = app.task('errback', () => app.broker.command('INCR', 'errbacks'));
app.task('locked', { bind: true, job: true, pythonLock: { library: 'celery-once' } }, async (task) => {
  while (isMaking) await task.pausePoint({}).then(() => sleep(20));
});

export async function sendCanvases() {
  await chain(echo.si(4).set({ queue: 'purged' }), echo.si(5).set({ taskId: 'after-purged' })).applyAsync();
  await chain(echo.si(1), echo.si(2).set({ taskId: 'revoked', queue: 'later' })).applyAsync();
  await chain(hang.si().set({ taskId: 'lost', linkError: errback.si() }), echo.si(3).set({ taskId: 'after' })).applyAsync();
}
`;
const LOCK = 'qo_locked';

await makeOrCheck('runs.rdb', make, check);

/** Runs a beat without a schedule file until the queue `beat` has this many messages. Returns the runs that it counts. */
async function runBeat({ command }, broker, messages) {
  const file = join(folder('beat'), 'schedule');
  const beat = command('beat', '-s', file);
  await reach('the beat has sent', async () => (await broker.call('LLEN', 'beat')) >= messages);
  await beat.stop();
  return JSON.parse(readFileSync(file, 'utf8')).entries.tick.totalRunCount;
}

async function make(server, file) {
  const program = await openProgram(PROGRAM, server, 'celery', { COMPAT_MAKING: '1' });
  const { app, manager, worker } = program;
  const broker = await openRedis(server.port, 0);
  const is = (status) => reach(status, async () => (await manager.getJob('locked')).status === status);

  await runBeat(program, broker, 3);
  await broker.call('SET', LOCK, 'python');
  await manager.createJob('locked', { jobId: 'locked' });
  await is('running');
  await manager.pauseJob('locked');
  await is('paused');
  await program.sendCanvases();
  await reach('the second step is queued', () => broker.call('LLEN', 'later'));
  await app.control.revoke('revoked');
  await reach('the revoke is logged', () => broker.call('ZCARD', 'celeriac:revoke-log'));
  await reach('the task hangs', () => broker.call('EXISTS', 'hanging'));
  await worker.stop('SIGKILL');

  // The purge cannot read the list that it has detached, and so leaves it as a crash would.
  await broker.call('ACL', 'SETUSER', 'default', '-lrange');
  await app.control.purge({ queues: ['purged'] }).catch(() => undefined);
  await reach('the purge is unfinished', () => broker.call('ZCARD', 'celeriac:purges'));
  await manager.close();
  await app.close();

  // Only the log tells of the revoke, as after three hours. Workers would delete the records after 7 days.
  await broker.call('DEL', 'celeriac:revoked', 'celeriac:revoked-messages', 'celeriac:expiry');
  await broker.call('ZADD', 'celeriac:revoke-checks', 'inf', 'later');
  await saveDump(server, file);
}

async function check(server) {
  // A worker reads the log only for a canvas that is old enough for its revoke to expire, and the dump may be new.
  const program = await openProgram(PROGRAM, server, 'celery,later', { CELERY_WORKER_REVOKE_EXPIRES: '1' });
  const { app, manager } = program;
  const broker = await openRedis(server.port, 0);
  const errorOf = (id) =>
    app
      .asyncResult(id)
      .get({ timeout: 60 })
      .catch(({ excType, name }) => excType ?? name);
  // The revoke itself has stored REVOKED, which a run would overwrite.
  const revoked = async () => {
    await program.worker.says(/revoked task: echo\[revoked\]|echo\[revoked\] succeeded/);
    return errorOf('revoked');
  };
  const cancelled = async () => {
    const before = await broker.call('EXISTS', LOCK);
    await manager.cancelJob('locked');
    await until(async () => (await broker.call('EXISTS', LOCK)) === 0);
    return [before, await broker.call('EXISTS', LOCK)];
  };
  // The queue still has each message of the old beat, so a count that goes on equals its length.
  const uncounted = async () => {
    const counted = await runBeat(program, broker, (await broker.call('LLEN', 'beat')) + 1);
    return (await broker.call('LLEN', 'beat')) - counted;
  };

  await item('a step of a chain that was sent before its revoke', revoked, 'TaskRevokedError');
  await item('the chain of a task in an interrupted purge', () => errorOf('after-purged'), 'TaskRevokedError');
  await item("a beat's last runs, without its file", uncounted, 0);
  await item('the Python lock of a paused job, which a cancel releases', cancelled, [1, 0]);
  await item('the run record of a dead worker', () => errorOf('lost'), 'WorkerLostError');
  await item('the chain of that run', () => errorOf('after'), 'WorkerLostError');
  await item('the errback of that run', () => until(() => broker.call('GET', 'errbacks')), '1');
  await manager.close();
  await app.close();
}
