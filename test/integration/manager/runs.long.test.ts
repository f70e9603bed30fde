/** How task runs affect their jobs: cached results, worker crashes, and chords with a paused header task. */
import { beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  Celeriac,
  chain,
  chord,
  JobManager,
  signature,
  type Chord,
  type Job,
  type JobStatus,
} from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, keepForFile, tempFolder, useRedis } from '../../support/fixture.ts';
import { launch, startWorker, type RunningWorker } from '../../support/processes.ts';
import { Proxy, pushes } from '../../support/proxy.ts';
import { endLeases } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';

const dist = join(import.meta.dirname, '..', '..', '..', 'dist', 'index.js');
const module = join(tempFolder(), 'app.mjs');

/** The tasks record each run in Redis. A task can be made to hang until its worker is killed. */
const SOURCE = `
import { Celeriac } from ${JSON.stringify(dist)};
const url = process.env.INTEROP_BROKER;
export const app = new Celeriac('jobs', { brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 600, celeriacRecoveryInterval: 0.5 });
const note = async (key, value) => { const { redis } = await app.backend(); return redis.command('RPUSH', key, value); };
app.task('jobs.profile', { cache: { key: 'profiling:{version}', ttl: 60 } }, async (version, note_as = 'profiled') => {
  await note(note_as, version);
  return { version, rows: [1, 2] };
});
const hang = async (name) => {
  // The first run never ends.
  if ((await note('hung:' + name, 'run')) === 1) await new Promise((resolve) => setTimeout(resolve, 600_000));
  return name;
};
app.task('jobs.hangEarly', { job: true, acksLate: false }, (name) => hang(name));
app.task('jobs.hangLate', { job: true }, (name) => hang(name));
app.task('jobs.steps', { bind: true }, async (task, name, count, resume_from = null) => {
  await task.processWithCheckpoints(Array.from({ length: count }, (_, i) => i), async (item) => {
    await note('done:' + name, item);
    // Of the first run not many are done before it is told to stop, however late that is.
    if (resume_from === null) await new Promise((resolve) => setTimeout(resolve, item < 5 ? 5 : 200));
  }, { every: 1 });
  return count;
});
app.task('jobs.paced', { bind: true }, async (task, count, resume_from = null) => {
  const { redis } = await app.backend();
  await task.processWithCheckpoints(Array.from({ length: count }, (_, i) => i), async (item) => {
    await note('done:paced', item);
    // Each item ends only when the test allows it.
    while (Number(await redis.command('GET', 'allowed')) <= item);
  }, { every: 1 });
});
app.task('jobs.seesPause', { bind: true, job: true }, async (task, name) => {
  const key = 'sees-pause:' + name;
  if ((await note(key, 'run')) > 1) return 'ran on';
  for (;;) {
    try {
      await task.pausePoint();
    } catch (pause) {
      // On its way to stop, until the test lets it go.
      for (let length = await note(key, 'seen'); length < 3;) {
        const { redis } = await app.backend();
        length = await redis.command('LLEN', key);
      }
      throw pause;
    }
  }
});
app.task('jobs.gated', { job: true }, async (name) => {
  await note('done:' + name, 'run');
  const { redis } = await app.backend();
  while ((await redis.command('EXISTS', 'open:' + name)) === 0) await new Promise((resolve) => setTimeout(resolve, 20));
});
app.task('jobs.add', (x, y) => x + y);
app.task('jobs.sum', async (numbers, name) => {
  await note('summed:' + name, 'run');
  return numbers.reduce((sum, number) => sum + number, 0);
});
`;

const redis = useRedis();
let url: string;
let port: RedisPort;
let app: Celeriac;
let manager: JobManager;
let worker: RunningWorker;

const startOne = (): Promise<RunningWorker> =>
  keepForFile(() => startWorker({ broker: url }, { app: module, args: ['-c', '4'] }));
/** Kills the worker and expires its lease. A worker that is merely stalled keeps its lease. */
async function killWorker(): Promise<void> {
  await worker.kill();
  await endLeases(port);
}
const length = async (key: string): Promise<number> => Number(await port.command('LLEN', key));

beforeAll(async () => {
  await writeFile(module, SOURCE);
  url = redis.freshDb();
  port = testPort(url);
  app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 2 }));
  manager = autoClose(new JobManager(app));
  await manager.start();
  worker = await startOne();
});

async function untilStatus(id: string, status: JobStatus, timeoutMs = 15_000): Promise<void> {
  await until(`job ${id} to be ${status}`, async () => (await manager.findJob(id))?.status === status, timeoutMs);
}

test('a cached result is reused for the same arguments, whether they are positional or named', async () => {
  const run = async (args: unknown[], kwargs = {}): Promise<unknown> => {
    const id = await manager.createJob('jobs.profile', { args, kwargs });
    return app.asyncResult(id).get({ timeout: 60 });
  };
  expect(await run(['v1'])).toEqual({ version: 'v1', rows: [1, 2] });
  expect(await run(['v1'])).toEqual({ version: 'v1', rows: [1, 2] });
  expect(await run([], { version: 'v1' })).toEqual({ version: 'v1', rows: [1, 2] });
  expect(await length('profiled')).toBe(1);
  expect(await run(['v2'])).toEqual({ version: 'v2', rows: [1, 2] });
  expect(await length('profiled')).toBe(2);
  const [key] = (await port.command('KEYS', '*profiling:v1*')) as string[];
  // A corrupt cached result is computed again.
  await port.command('SET', key as string, '{', 'EX', 60);
  expect(await run(['v1'])).toEqual({ version: 'v1', rows: [1, 2] });
  expect(await length('profiled')).toBe(3);
  expect(Number(await port.command('TTL', key as string))).toBeGreaterThan(0);
});

test('after a worker is killed, its early-ack job fails and its late-ack job runs on another worker', async () => {
  const [early, late] = [
    await manager.createJob('jobs.hangEarly', { args: ['early'] }),
    await manager.createJob('jobs.hangLate', { args: ['late'] }),
  ];
  await until('both to run', async () => (await length('hung:early')) + (await length('hung:late')) === 2);
  await Promise.all([untilStatus(early, 'running'), untilStatus(late, 'running')]);
  await killWorker();
  const waiting = app.asyncResult(early).get({ timeout: 60, propagate: false });
  await Promise.all([untilStatus(early, 'failed'), untilStatus(late, 'pending')]);
  // A caller that waits for the result gets the error too.
  expect(await waiting).toMatchObject({ message: expect.stringContaining('its message was acknowledged') });
  const { error } = await manager.getJob(early);
  expect(error).toMatchObject({ type: 'WorkerLostError' });
  worker = await startOne();
  await untilStatus(late, 'completed');
  expect(await length('hung:late')).toBe(2);
  expect(await length('hung:early')).toBe(1);
});

test('a completed job does not run again if its message is redelivered', async () => {
  const queue = 'one-by-one';
  const id = await manager.createJob('jobs.steps', { args: ['died', 3], queue });
  const text = String(await port.command('LINDEX', queue, 0));
  const other = await startWorker(
    { broker: url },
    { app: module, args: ['-c', '1', '-Q', queue, '-n', `${queue}@%h`] },
  );
  await until('its end to be noted', async () => (await port.command('HGET', `celeriac:job:${id}`, 'ended')) === '1');
  const message = JSON.parse(text) as { properties: { delivery_info: Record<string, unknown> } };
  message.properties.delivery_info['redelivered'] = true;
  await port.command('LPUSH', queue, JSON.stringify(message));
  const next = await app.sendTask('jobs.add', { args: [1, 2], queue });
  expect(await next.get({ timeout: 60 })).toBe(3);
  await other.stop();
  expect(await length('done:died')).toBe(3);
  expect(await manager.getJob(id)).toMatchObject({ status: 'completed', result: 3 });
});

test('an early-ack job that is lost with its worker fails its chord and the rest of its chain', async () => {
  const lost = signature('jobs.hangEarly', { args: ['header'] }, app);
  const sum = signature('jobs.sum', { args: ['lost'] }, app);
  const body = await chord([lost, signature('jobs.add', { args: [1, 2] }, app)], sum).applyAsync();
  const first = signature('jobs.hangEarly', { args: ['first'] }, app);
  const tail = await chain(first, signature('jobs.add', { args: [1] }, app)).applyAsync();
  await until('both to run', async () => (await length('hung:header')) + (await length('hung:first')) === 2);
  // The other header task is acknowledged early too, so the chord would never end if the kill lost its result.
  const parts = `celery-taskset-meta-${String(body.parent?.id)}.j`;
  await until('the other header task to be counted', async () => (await port.command('EXISTS', parts)) === 1);
  await killWorker();
  const ends = [body, tail].map((result) => result.get({ timeout: 60, propagate: false }));
  const [ofChord, ofChain] = (await Promise.all(ends)).map(String);
  expect(ofChord).toContain('raised WorkerLostError(');
  expect(ofChain).toContain('its message was acknowledged');
  worker = await startOne();
  expect(await length('summed:lost')).toBe(0);
});

test('a cancelled job fails its chord even if its worker dies before stopping it', async () => {
  const id = randomUUID();
  const lost = signature('jobs.hangEarly', { args: ['stopping'], taskId: id }, app);
  const body = await chord([lost], signature('jobs.sum', { args: ['stopping'] }, app)).applyAsync();
  await until('it to run', async () => (await length('hung:stopping')) === 1);
  await worker.kill('SIGSTOP');
  expect(await manager.cancelJob(id)).toMatchObject({ status: 'cancelled' });
  expect((await manager.listJobs({ status: 'cancelled' })).jobs.map(({ jobId }) => jobId)).toContain(id);
  await killWorker();
  expect(String(await body.get({ timeout: 60, propagate: false }))).toContain(
    `Dependency ${id} raised TaskRevokedError`,
  );
  const isStopping = async (): Promise<boolean> =>
    (await port.command('ZSCORE', 'celeriac:jobs:stopping', id)) !== null;
  await until('the job to leave the stopping index', async () => !(await isStopping()));
  worker = await startOne();
});

/** Returns a chord of a checkpointing job and a quick task, and the id of that job. */
function steppingChord(name: string, count: number): { readonly id: string; readonly workflow: Chord } {
  const id = randomUUID();
  const header = [
    signature('jobs.steps', { args: [name, count], kwargs: { _job_metadata: {} }, taskId: id }, app),
    signature('jobs.add', { args: [1, 2] }, app),
  ];
  return { id, workflow: chord(header, signature('jobs.sum', { args: [name] }, app)) };
}

test("a chord's body runs once with the result of a header job that was paused and resumed", async () => {
  const { id, workflow } = steppingChord('chord', 300);
  const result = await workflow.applyAsync();
  const waiting = result.get({ timeout: 60 });
  await until('it to run', async () => (await length('done:chord')) > 3);
  await manager.pauseJob(id);
  await untilStatus(id, 'paused');
  expect(await length('done:chord')).toBeLessThan(300);
  expect(await length('summed:chord')).toBe(0);
  const newId = await manager.resumeJob(id);
  expect(await waiting).toBe(303);
  await Promise.all([untilStatus(newId, 'completed'), untilStatus(id, 'completed')]);
  expect(await length('done:chord')).toBe(300);
  // Nothing is left that could start it a second time.
  expect(await port.command('KEYS', '*-chord*')).toEqual([]);
  expect(await length('summed:chord')).toBe(1);
});

test('concurrent resumes by two managers create one new job, which runs once', async () => {
  const other = new JobManager(app);
  const id = await manager.createJob('jobs.steps', { args: ['twice', 300] });
  await until('it to run', async () => (await length('done:twice')) > 3);
  await manager.pauseJob(id);
  await untilStatus(id, 'paused');
  const tries = [manager, other, manager, other].map((one) => one.resumeJob(id));
  const ids = (await Promise.allSettled(tries)).flatMap((end) => (end.status === 'fulfilled' ? [end.value] : []));
  expect(new Set(ids).size).toBe(1);
  await untilStatus(ids[0] as string, 'completed');
  await untilStatus(id, 'completed');
  expect(await length('done:twice')).toBe(300);
});

test('a manager whose resume is overtaken by another manager returns the same new job', async () => {
  // Pause the job before it is sent, so that the worker holds it back without starting it.
  const id = randomUUID();
  await port.command('SET', `job:pause:${id}`, '1');
  await app.sendTask('jobs.gated', { taskId: id, args: ['overtaken'], headers: { metadata: {} } });
  await untilStatus(id, 'paused');
  await until('it to be held', async () => (await port.command('HEXISTS', `celeriac:job:${id}`, 'held_at')) === 1);
  // Recreate the state between the two writes of a worker that holds the job.
  await port.command('DEL', `celery-task-meta-${id}`);
  const proxy = await Proxy.start(url);
  const slowApp = autoClose(new Celeriac('slow', { brokerUrl: proxy.url, resultBackend: proxy.url }));
  const slow = autoClose(new JobManager(slowApp));
  const held = proxy.hold('command', ([name, key]) => name?.toUpperCase() === 'HMGET' && key === `celeriac:job:${id}`);
  const second = slow.resumeJob(id);
  const look = await held;
  const newId = await manager.resumeJob(id);
  look.pass();
  expect(await second).toBe(newId);
  // The new job must not end earlier, because a completed job cannot be resumed.
  await port.command('SET', 'open:overtaken', '1');
  await untilStatus(newId, 'completed');
  expect(await length('done:overtaken')).toBe(1);
});

test('a job that is resumed while it is still pausing continues under the same id', async () => {
  const id = await manager.createJob('jobs.seesPause', { args: ['resumed'] });
  await until('it to run', async () => (await length('sees-pause:resumed')) === 1);
  expect(await manager.pauseJob(id)).toMatchObject({ status: 'running', isPauseRequested: true });
  await until('it to see the pause', async () => (await length('sees-pause:resumed')) === 2);
  expect(await manager.resumeJob(id)).toBe(id);
  expect(await manager.getJob(id)).toMatchObject({ status: 'running', isPauseRequested: false });
  await port.command('RPUSH', 'sees-pause:resumed', 'go');
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe('ran on');
});

test('a corrupt job that cannot be resumed does not block the resume of other jobs', async () => {
  const [sound, damaged] = ['sound', 'damaged'].map((name) => `${name}-${randomUUID()}`) as [string, string];
  // The manager checks the newer job first.
  for (const id of [sound, damaged]) {
    await port.command('SET', `job:pause:${id}`, '1');
    await app.sendTask('jobs.steps', { taskId: id, args: [id, 3], headers: { metadata: {} } });
    await until('it to be held', async () => (await manager.findJob(id))?.state === 'PAUSED');
  }
  await port.command('HSET', `celeriac:job:${damaged}`, 'message', 'no message');
  // A manager has named their successors, and died before it sent them.
  for (const id of [damaged, sound]) await port.command('HSET', `celeriac:job:${id}`, 'resumed_as', `next-${id}`);
  await untilStatus(sound, 'completed');
  expect(await manager.findJob(`next-${damaged}`)).toBeNull();
});

test('a job that is cancelled while it is pausing stays cancelled, and fails its chord', async () => {
  const id = randomUUID();
  const header = [signature('jobs.seesPause', { args: ['cancelled'], taskId: id }, app)];
  const result = await chord(header, signature('jobs.sum', { args: ['cancelled'] }, app)).applyAsync();
  await until('it to run', async () => (await length('sees-pause:cancelled')) === 1);
  await manager.pauseJob(id);
  await until('it to see the pause', async () => (await length('sees-pause:cancelled')) === 2);
  // Cancel it like a Python manager whose revoke has not reached the worker yet.
  const { store } = await manager.parts();
  await store.transitions.changeMeta(id, (meta) => ({ ...meta, status: 'cancelled' }));
  await port.command('RPUSH', 'sees-pause:cancelled', 'go');
  expect(String(await result.get({ timeout: 60, propagate: false }))).toContain('ChordError');
  expect(await manager.getJob(id)).toMatchObject({ status: 'cancelled' });
  await until('the state to be REVOKED', async () => (await manager.getJob(id)).state === 'REVOKED');
});

test('a job processes each item once despite 20 rapid pauses and resumes', async () => {
  const first = await manager.createJob('jobs.paced', { args: [21] });
  let id = first;
  for (let pauses = 1; pauses <= 20; pauses += 1) {
    await until('it to go on', async () => (await length('done:paced')) >= pauses);
    await manager.pauseJob(id);
    await port.command('INCR', 'allowed');
    // An even pause stops the job. After an odd one, the resume races with the item's end.
    if (pauses % 2 === 0) await untilStatus(id, 'paused');
    id = await manager.resumeJob(id);
  }
  await port.command('INCR', 'allowed');
  await Promise.all([untilStatus(id, 'completed'), untilStatus(first, 'completed')]);
  expect(await port.command('LRANGE', 'done:paced', 0, -1)).toEqual(Array.from({ length: 21 }, (_, i) => String(i)));
});

test('a repeated pause is rejected after a concurrent cancel, and takes effect after a concurrent resume', async () => {
  /** Pauses a job again, and runs `act` right after the manager has read the job. */
  const pausedAgain = async (act: (id: string) => Promise<unknown>): Promise<Job> => {
    const id = await manager.createJob('jobs.steps', { args: ['again', 3], countdown: 600 });
    await manager.pauseJob(id);
    const other = new JobManager(app);
    const { actions } = (await other.parts()).store;
    const inspect = actions.inspect.bind(actions);
    actions.inspect = async (asked) => {
      actions.inspect = inspect;
      const job = await inspect(asked);
      await act(id);
      return job;
    };
    return other.pauseJob(id);
  };
  await expect(pausedAgain((id) => manager.cancelJob(id))).rejects.toMatchObject({
    code: 'CELERIAC_JOB_CONFLICT',
    status: 'cancelled',
  });
  expect(await pausedAgain((id) => manager.resumeJob(id))).toMatchObject({ status: 'paused' });
});

test("the manager sends a job's message if the job's creator was killed before sending it", async () => {
  const proxy = await Proxy.start(url);
  const id = randomUUID();
  const program = `
    import { Celeriac, JobManager } from ${JSON.stringify(dist)};
    const url = ${JSON.stringify(proxy.url)};
    await new JobManager(new Celeriac('creator', { brokerUrl: url, resultBackend: url })).createJob('jobs.add', { args: [40, 2], jobId: '${id}' });`;
  const held = proxy.hold('command', pushes());
  const creator = await launch(process.execPath, ['--input-type=module', '-e', program], process.env, null);
  const push = await held;
  await creator.kill();
  push.cut();
  await proxy.close();
  expect(await manager.getJob(id)).toMatchObject({ status: 'pending' });
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(42);
});

test("cancelling a paused header job fails the chord's body with a ChordError", async () => {
  const { id, workflow } = steppingChord('cancelled', 300);
  const result = await workflow.applyAsync();
  const waiting = result.get({ timeout: 60, propagate: false });
  await until('it to run', async () => (await length('done:cancelled')) > 3);
  await manager.pauseJob(id);
  await untilStatus(id, 'paused');
  await manager.cancelJob(id);
  expect(String(await waiting)).toContain(`ChordError: Dependency ${id} raised TaskRevokedError('revoked')`);
  expect(await app.asyncResult(result.id).state()).toBe('FAILURE');
  // Further cancels and revokes change nothing.
  await manager.cancelJob(id);
  await app.control.revoke(id);
  expect(await manager.getJob(id)).toMatchObject({ status: 'cancelled' });
  expect(await length('summed:cancelled')).toBe(0);
});

test('a cancelled job stays cancelled if its worker stores PAUSED afterwards', async () => {
  const id = await manager.createJob('jobs.add', { args: [1, 2], queue: 'nobody' });
  await manager.cancelJob(id);
  const { store, backend } = await manager.parts();
  await backend.store({ taskId: id, state: 'PAUSED', result: null, traceback: null, groupId: null, parentId: null });
  await store.index.put([{ id, createdMs: Date.now(), status: 'paused', jobType: null, userId: null, taskName: null }]);
  expect(await manager.getJob(id)).toMatchObject({ status: 'cancelled' });
  await until('the state to be REVOKED', async () => (await manager.getJob(id)).state === 'REVOKED');
});

test('cancelling a waiting job fails its chord, and revoking a paused job fails the rest of its chain', async () => {
  const held = randomUUID();
  const steps = signature('jobs.steps', { args: ['chained', 300], taskId: held }, app);
  const tail = await chain(steps, signature('jobs.add', { args: [1] }, app)).applyAsync();
  await until('it to run', async () => (await length('done:chained')) > 3);
  await manager.pauseJob(held);
  await untilStatus(held, 'paused');
  // Revoke it without a manager, as AsyncResult.revoke does.
  await app.control.revoke(held);
  expect(String(await tail.get({ timeout: 60, propagate: false }))).toContain('TaskRevokedError');

  const { id, workflow } = steppingChord('waited', 300);
  await port.command('SET', `job:meta:${id}`, '{"status": "cancelled"}');
  const result = await workflow.applyAsync();
  expect(String(await result.get({ timeout: 60, propagate: false }))).toContain('ChordError');
  expect(await length('done:waited')).toBe(0);
});

test('cancelling the restart of a completed job leaves the original job completed', async () => {
  await port.command('RPUSH', 'hung:again', 'run');
  const old = await manager.createJob('jobs.hangLate', { args: ['again'], jobType: 'again' });
  await untilStatus(old, 'completed');
  await port.command('DEL', 'hung:again');
  const next = await manager.restartJob(old);
  await until('it to run', async () => (await length('hung:again')) === 1);
  await manager.cancelJob(next);
  await untilStatus(next, 'cancelled');
  const listed = async (status: JobStatus): Promise<string[]> =>
    (await manager.listJobs({ status, jobType: 'again' })).jobs.map(({ jobId }) => jobId);
  expect(await listed('completed')).toEqual([old]);
  expect(await listed('cancelled')).toEqual([next]);
  expect((await manager.getJob(next)).metadata).toEqual({ restarted_from: old });
});

test('a job disappears from lookups and lists once its result and metadata are deleted', async () => {
  const id = await manager.createJob('jobs.add', { args: [1, 2], jobType: 'gone' });
  await untilStatus(id, 'completed');
  await until('its end to be noted', async () =>
    String(await port.command('GET', `job:meta:${id}`)).includes('"status": "completed"'),
  );
  await port.command('DEL', `job:meta:${id}`, `celery-task-meta-${id}`);
  expect(await manager.findJob(id)).toBeNull();
  expect((await manager.listJobs({ jobType: 'gone' })).jobs).toEqual([]);
});

test('finished jobs are deleted by forgetJob or by the task celery.cleanup_completed_jobs', async () => {
  const add = (): Promise<string> => manager.createJob('jobs.add', { args: [1, 2], jobType: 'past', userId: 'ann' });
  const [one, other] = [await add(), await add()];
  const waiting = await manager.createJob('jobs.add', { args: [1, 2], jobType: 'past', countdown: 600 });
  await Promise.all([untilStatus(one, 'completed'), untilStatus(other, 'completed')]);
  await manager.forgetJob(one);
  expect(await manager.findJob(one)).toBeNull();
  expect(await port.command('KEYS', `*${one}*`)).toEqual([]);
  await expect(manager.forgetJob(waiting)).rejects.toMatchObject({ code: 'CELERIAC_JOB_CONFLICT' });
  const cleanup = await app.sendTask('celery.cleanup_completed_jobs', { args: [0] });
  expect(await cleanup.get({ timeout: 60 })).toMatchObject({ cleaned: expect.any(Number) });
  expect((await manager.listJobs({ jobType: 'past' })).jobs.map(({ jobId }) => jobId)).toEqual([waiting]);
  await manager.cancelJob(waiting);
  const health = await app.sendTask('celery.health_check');
  expect(await health.get({ timeout: 60 })).toMatchObject({ status: 'healthy', workers: expect.any(Object) });
});
