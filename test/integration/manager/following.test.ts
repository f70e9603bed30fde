/** Starts jobs through their tasks, and follows their progress through failures, pauses and resumes. */
import { describe, expect, jest, test } from '@jest/globals';
import { Celeriac, chain, chord, group, JobManager, type Job, type TaskContext } from '../../../src/index.ts';
import type { Settings } from '../../../src/config/config.ts';
import { recordCalls, startTestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();

function open(run: (task: TaskContext, title: string) => unknown = (_, title) => title, settings: Settings = {}) {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
  const lines: string[] = [];
  app.configure({ logger: keepingLogger(lines) });
  const report = app.task('report', { bind: true, job: true }, (task, title: string) => run(task, title));
  const plain = app.task('plain', (value: string) => value);
  const manager = autoClose(new JobManager(app));
  const reaches = async (id: string, status: string): Promise<Job> => {
    await until(`job ${id} to be ${status}`, async () => (await manager.findJob(id))?.status === status);
    return manager.getJob(id);
  };
  const work = async () => autoClose(await startTestWorker(app));
  return { app, redis: testPort(url), lines, report, plain, manager, reaches, work };
}

describe('a job that is sent through its task', () => {
  test('can be listed, paused, resumed and cancelled before a worker has received it', async () => {
    const runs: string[] = [];
    const { app, report, manager, reaches, work } = open((_, title) => runs.push(title));
    const [paused, cancelled] = [await report.delay('paused'), await report.s('cancelled').delay()];
    const later = await report.applyAsync({
      args: ['later'],
      countdown: 3600,
      headers: { metadata: { user_id: 'ann' } },
    });
    expect((await manager.listJobs({ userId: 'ann' })).jobs).toMatchObject([{ jobId: later.id, status: 'scheduled' }]);
    expect(await manager.pauseJob(paused.id)).toMatchObject({ taskName: 'report', status: 'paused' });
    expect((await manager.cancelJob(cancelled.id)).status).toBe('cancelled');
    await manager.resumeJob(paused.id);
    await work();
    await reaches(paused.id, 'completed');
    await app.asyncResult(await manager.createJob(report, { args: ['typed'] })).get();
    expect(runs).toEqual(['paused', 'typed']);
  });

  test('is stored as a worker stores it, and its message is that of any task', async () => {
    const { app, redis, report, manager, reaches, work } = open();
    const options = { args: ['May'] as [string], countdown: 3600, priority: 0, headers: { a: 1 }, rootId: 'root' };
    await report.applyAsync({ ...options, taskId: 'root' });
    await app.sendTask('report', { ...options, taskId: 'named', ignoreResult: false });
    const [named, own] = ((await redis.command('LRANGE', 'celery', 0, -1)) as string[]).map((text) => {
      const { body, headers } = JSON.parse(text) as { body: string; headers: object };
      return { body, headers: { ...headers, id: null, eta: null } };
    });
    expect(own).toEqual(named);
    const { store } = await manager.parts();
    const message = await store.message('root');
    await work();
    await reaches('named', 'scheduled');
    expect(message).toEqual(await store.message('named'));
  });

  test('is left to its worker if it is debounced or in a canvas, and is not stored if it is recorded or eager', async () => {
    const { app, redis, report, plain } = open();
    await report.applyAsync({ args: ['a'], debounce: { key: 'k', wait: 3600 }, queue: 'idle' });
    const idle = () => report.si('a').set({ queue: 'idle' });
    const canvases = [chain(idle(), plain.si('a')), group([idle()]), chain(plain.si('a'), idle())];
    for (const canvas of [...canvases, chord([plain.si('a')], idle())]) await canvas.applyAsync();
    const worker = autoClose(await startTestWorker(app, { queues: ['celery'] }));
    await until('all sends', async () => (await redis.command('LLEN', 'idle')) === 4);
    await worker.stop();
    const recording = recordCalls(app);
    await report.delay('a');
    recording.stop();
    expect(await redis.command('KEYS', '*job*')).toEqual([]);
    const eager = open(undefined, { taskAlwaysEager: true });
    await eager.report.delay('a');
    expect(await eager.redis.command('KEYS', '*job*')).toEqual([]);
  });

  test('is sent without a result backend, and while that does not answer', async () => {
    const without = open(undefined, { resultBackend: 'disabled' });
    await without.report.delay('a');
    expect(without.lines).toEqual([]);

    const proxy = await Proxy.start(server.freshDb());
    const { redis, report, lines } = open(undefined, { resultBackend: proxy.url });
    await report.delay('a');
    const release = proxy.stall();
    for (const title of ['b', 'c']) await report.delay(title);
    release();
    expect(await redis.command('LLEN', 'celery')).toBe(3);
    expect(lines).toEqual([expect.stringContaining('may not be found until a worker receives it')]);
  });

  test('createJob refuses a signature, whose arguments it would lose', async () => {
    const { report, manager } = open();
    await expect(manager.createJob(report.s('a') as never)).rejects.toThrow('needs its task, or the name');
  });
});

describe('the progress of a job', () => {
  test('stays after a failure, and in the job that resumes it', async () => {
    const { report, manager, reaches, work } = open(async (task) => {
      await task.step('count', () => task.progress(3, 4, 'rows', { table: 'users' }));
      throw new Error('no');
    });
    await work();
    const { id } = await report.delay('a');
    const progress = { current: 3, total: 4, percentage: 75, message: 'rows', table: 'users' };
    expect((await reaches(id, 'failed')).progress).toMatchObject(progress);
    expect((await reaches(await manager.resumeJob(id), 'failed')).progress).toMatchObject(progress);
    expect((await manager.listJobs()).jobs).toMatchObject([{ progress }, { progress }]);
  });

  test('stays if the job is paused while it waits for a retry, without fields that are too large for lists', async () => {
    const { app, report, manager, work } = open(async (task) => {
      await task.progress(1, 2, 'rows', { dump: 'x'.repeat(20_000) });
      throw task.retry({ countdown: 3600 });
    });
    await work();
    const { id } = await report.delay('a');
    await until('the retry', async () => (await app.asyncResult(id).state()) === 'RETRY');
    expect((await manager.pauseJob(id)).progress).toEqual({ current: 1, total: 2, percentage: 50, message: 'rows' });
  });

  test('does not fall back under its first id while the job completes', async () => {
    const turn = Promise.withResolvers<undefined>();
    let runs = 0;
    const { app, report, manager, reaches } = open();
    const proxy = await Proxy.start(String(app.config.resultBackend));
    const own = autoClose(new Celeriac('shop', { brokerUrl: proxy.url, resultBackend: proxy.url }));
    own.task('report', { bind: true, job: true }, async (task, _title: string) => {
      await task.progress((runs += 1), 2);
      await turn.promise;
      await task.pausePoint();
    });
    autoClose(await startTestWorker(own));
    const { id } = await report.delay('a');
    await until('the run', () => runs === 1);
    await manager.pauseJob(id);
    turn.resolve(undefined);
    expect((await reaches(id, 'paused')).progress).toMatchObject({ current: 1 });
    const copying = proxy.hold(
      'command',
      (words) => words.includes(`celery-task-meta-${id}`) && words.some((word) => word.includes('"SUCCESS"')),
    );
    const next = await manager.resumeJob(id);
    const held = await copying;
    const [first, last] = [await manager.getJob(id), await manager.getJob(next)];
    held.pass();
    expect([first.status, last.status]).toEqual(['resumed', 'completed']);
    expect(first.progress).toEqual(last.progress);
  });

  test('reaches the events of its first id through two resumes, up to its failure', async () => {
    const turns = [1, 2, 3].map(() => Promise.withResolvers<undefined>());
    let runs = 0;
    const { report, manager, reaches, work } = open(async (task) => {
      const run = (runs += 1);
      await task.progress(run, 3);
      await turns[run - 1]?.promise;
      await task.pausePoint();
      throw new Error('no');
    });
    await work();
    const { id } = await report.delay('a');
    const seen: string[] = [];
    const following = (async () => {
      for await (const job of manager.events(id)) seen.push(`${job.jobId} ${job.status} ${job.progress?.current}`);
    })();
    let current = id;
    for (const [at, turn] of turns.entries()) {
      await until('the progress', () => seen.includes(`${id} ${at === 0 ? 'running' : 'resumed'} ${at + 1}`));
      if (at < 2) await manager.pauseJob(current);
      turn.resolve(undefined);
      if (at === 2) break;
      await reaches(current, 'paused');
      current = await manager.resumeJob(current);
    }
    await following;
    expect(seen.at(-1)).toBe(`${id} failed 3`);
    expect(seen.slice(seen.indexOf(`${id} running 1`)).join()).not.toContain('undefined');
  });
});

describe('the first id of a job', () => {
  /** Starts a job that fails, and resumes it. Its successor waits for the value `go`. */
  async function resumedFailure() {
    let runs = 0;
    const shop = open(async (task) => {
      await task.step('load', () => task.progress(1, 2));
      if ((runs += 1) === 1) throw new Error('no');
      return task.waitFor('go');
    });
    await shop.work();
    const { id } = await shop.report.delay('a');
    expect((await shop.reaches(id, 'failed')).latest).toEqual({ jobId: id, status: 'failed' });
    const second = await shop.manager.resumeJob(id);
    await until('the wait', async () => (await shop.manager.getJob(second)).waiting != null);
    return { ...shop, id, second };
  }

  test('shows the latest job through a failure and a pause, also in lists and events', async () => {
    const { app, manager, reaches, id, second } = await resumedFailure();
    const seen: Job[] = [];
    const following = (async () => {
      for await (const job of manager.events(id)) seen.push(job);
    })();
    const shows = async (jobId: string, status: string, count: number): Promise<void> => {
      await until(`an event with ${status}`, () => seen.at(-1)?.latest.status === status);
      const pages = [await manager.listJobs(), await manager.listJobs({ status: 'failed' })];
      const jobs = [seen.at(-1), await manager.getJob(id), ...pages.flatMap((page) => page.jobs)];
      expect(jobs.map((job) => job?.latest)).toEqual(Array(count + 3).fill({ jobId, status }));
    };
    await shows(second, 'running', 2);
    await manager.pauseJob(id);
    await shows(second, 'paused', 2);
    // Until the worker has shelved the job, a resume only withdraws the pause.
    await until('the pause', async () => (await app.asyncResult(second).state()) === 'PAUSED');
    const third = await manager.resumeJob(id);
    await manager.sendToJob(id, 'go', 'done');
    await following;
    await reaches(second, 'completed');
    await shows(third, 'completed', 3);
    for (const job of seen)
      expect(job).toMatchObject({
        jobId: id,
        status: 'failed',
        resumedAs: second,
        result: null,
        progress: { current: 1 },
      });
  });

  test('ends its events at a cancel, and shows neither a restart nor a forgotten job', async () => {
    const { redis, manager, id, second } = await resumedFailure();
    const following = Array.fromAsync(manager.events(id));
    const cancelled = { jobId: second, status: 'cancelled' };
    expect((await manager.cancelJob(id)).latest).toEqual(cancelled);
    expect((await following).at(-1)?.latest).toEqual(cancelled);
    await until('the worker to end the job', () => redis.command('HEXISTS', `celeriac:job:${second}`, 'ended'));
    await manager.restartJob(second);
    expect((await manager.getJob(id)).latest).toEqual(cancelled);
    await manager.forgetJob(second);
    const jobs = [
      ...(await Array.fromAsync(manager.events(id))),
      ...(await manager.listJobs({ status: 'failed' })).jobs,
    ];
    expect(jobs.map(({ latest }) => latest)).toEqual(Array(2).fill({ jobId: id, status: 'failed' }));
  });

  test('costs a list no read unless the job that continues it is on another page', async () => {
    const { manager, report } = await resumedFailure();
    await report.applyAsync({ args: ['later'], countdown: 3600 });
    const readOne = jest.spyOn((await manager.parts()).store, 'readOne');
    expect((await manager.listJobs()).jobs).toHaveLength(3);
    expect(readOne).not.toHaveBeenCalled();
    await manager.listJobs({ status: 'failed' });
    expect(readOne).toHaveBeenCalledTimes(1);
  });
});
