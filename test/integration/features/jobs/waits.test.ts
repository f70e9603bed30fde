/** Jobs that wait for a time, a value or a child, together with the other features. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import {
  Broadcast,
  Celeriac,
  circuitBreaker,
  signals,
  TaskHandler,
  TimeoutError,
  JobManager,
  type TaskContext,
} from '../../../../src/index.ts';
import { SUSPEND } from '../../../../src/broker/holding/scripts.ts';
import { WAIT } from '../../../../src/features/jobs/store/access/scripts.ts';
import { runTask } from '../../../../src/testing/run-task.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../../support/job-api.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { stopClock } from '../../../support/stop-clock.ts';
import { makeDue } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const CLI = join(import.meta.dirname, '../../../../dist/cli/main.js');
const JOB = { bind: true, job: true } as const;
let url: string;
let api: JobApi;
let app: Celeriac;
let manager: JobManager;

beforeEach(async () => {
  url = server.freshDb();
  api = await startJobApi(url);
  ({ app, manager } = api);
});

const work = (concurrency = 2) => testWorker(app, { concurrency }).start();
const resultOf = (id: string): Promise<unknown> => app.asyncResult(id).get({ timeout: 60 });
const parked = (count = 1): Promise<void> =>
  until('the suspension', async () => (await app.broker.command('ZCARD', 'celeriac:parked:celery')) === count);
const approval = (options = {}) => app.task('approval', { ...JOB, ...options }, (task) => task.waitFor('approval'));

describe('a suspended job', () => {
  test('says what it waits for, keeps its progress, and is no retry', async () => {
    const seen: string[] = [];
    const job = app.task('job', { ...JOB, onRetry: () => void seen.push('onRetry') }, async (task) => {
      seen.push('run');
      await task.step('count', () => task.progress(1, 2));
      try {
        return await task.waitFor('approval', { timeout: 3600 });
      } finally {
        seen.push('finally');
      }
    });
    await work(1);
    const { id } = await job.applyAsync({ expires: 600 });
    await parked();
    const step = { name: 'approval', kind: 'value', until: expect.any(String) };
    expect(await manager.getJob(id)).toMatchObject({
      status: 'running',
      progress: { current: 1 },
      waiting: { steps: [step], until: expect.any(String) },
    });
    expect((await api.ask(keyOf('root'), 'GET', `/jobs/${id}`)).body).toMatchObject({ waiting: { steps: [step] } });
    expect((await app.why(id)).summary).toContain('step "approval" waits for a value');
    await expect(app.control.reschedule(id, { countdown: 0 })).rejects.toThrow('wait');

    // A needless wake-up costs a check, but no run.
    await makeDue(app.broker);
    await until(
      'the check',
      async () => (await app.broker.command('ZCOUNT', 'celeriac:parked:celery', 2, '+inf')) === 1,
    );
    expect(await manager.sendToJob(id, 'approval', { by: 'ann' })).toEqual({
      jobId: id,
      isAwaited: true,
      isRepeated: false,
    });
    expect(await resultOf(id)).toEqual({ by: 'ann' });
    expect(seen).toEqual(['run', 'run', 'finally']);
    expect(api.lines.filter((line) => /retry|^WARNING Task/u.test(line))).toEqual([]);
  });

  test.each([
    ['', {}],
    [' that has a position', { unique: { by: [] } }],
  ])('does not move the body of a large message%s at a wake, and another worker gets all of it', async (_, options) => {
    const text = 'é'.repeat(100_000);
    const runs: boolean[] = [];
    const define = () =>
      app.task('job', { ...JOB, ...options }, async (task, given: string) => {
        runs.push(given === text);
        for (const name of ['first', 'second']) await task.waitFor(name);
      });
    const traffic = async (): Promise<number> =>
      String(await app.broker.command('INFO', 'stats'))
        .matchAll(/total_net_(?:in|out)put_bytes:(\d+)/gu)
        .reduce((sum, [, bytes]) => sum + Number(bytes), 0);
    const job = define();
    const worker = testWorker(app);
    await worker.start();
    const { id } = await job.delay(text);
    await parked();
    const before = await traffic();
    await manager.sendToJob(id, 'first', true);
    await until('the second wait', () => app.broker.command('EXISTS', 'celeriac:jobs:step:second'));
    await parked();
    expect((await traffic()) - before).toBeLessThan(text.length);

    await worker.stop();
    app = autoClose(new Celeriac('other', { brokerUrl: url, resultBackend: url }));
    define();
    await work();
    await autoClose(new JobManager(app)).sendToJob(id, 'second', true);
    await resultOf(id);
    expect(runs).toEqual([true, true, true]);
  });

  test('sleeps and goes on, although it was acknowledged early', async () => {
    const job = app.task('job', { bind: true }, async (task) => {
      const startedAt = await task.step('now', () => Date.now());
      await task.sleep('nap', 0.5);
      return Date.now() - startedAt;
    });
    await work();
    expect(await resultOf((await job.delay()).id)).toBeGreaterThanOrEqual(500);
  });

  test.each([
    ['is parked', 'celery', ['SUSPENDED', 'SUCCESS']],
    ['is snoozed if it is a broadcast', 'everybody', ['onRetry', 'RETRY', 'SUCCESS']],
  ])('%s, and finishes each step once', async (_, queue, expected) => {
    const seen: unknown[] = [];
    const taskQueues = ['celery', new Broadcast('everybody')];
    const own = autoClose(new Celeriac('own', { brokerUrl: url, resultBackend: url, taskQueues }));
    const job = own.task('job', { ...JOB, onRetry: () => void seen.push('onRetry') }, async (task) => {
      await task.step('first', () => seen.push('step'));
      await task.sleep('nap', 1.5);
      return task.request.retries;
    });
    const onPostrun = ({ state }: { state: unknown }): void => void seen.push(state);
    signals.taskPostrun.connect(onPostrun);
    onCleanup(() => signals.taskPostrun.disconnect(onPostrun));
    await testWorker(own).start();
    // After a stall, the sleep would end in its run.
    const clock = stopClock();
    const { id } = await job.applyAsync({ queue });
    await until('the end of the first run', () => seen.includes('SUSPENDED') || seen.includes('RETRY'));
    clock.mockRestore();
    expect(await resultOf(id)).toBe(0);
    await until('the last signal', () => seen.includes('SUCCESS'));
    expect(seen).toEqual(['step', ...expected]);
  });

  test('throws TimeoutError in each run after its deadline, and says that a value is late', async () => {
    const job = app.task('job', JOB, async (task) => {
      const first = await task
        .waitFor('first', { timeout: 0.3 })
        .catch((error: unknown) => error instanceof TimeoutError);
      return [first, await task.waitFor('second')];
    });
    await work();
    const { id } = await job.delay();
    await until('the second wait', async () => (await manager.getJob(id)).waiting?.steps[0]?.name === 'second');
    expect(await manager.sendToJob(id, 'first', 'late')).toMatchObject({ isAwaited: false });
    await manager.sendToJob(id, 'second', 2);
    expect(await resultOf(id)).toEqual([true, 2]);
  });

  test.each([
    ['before', [true, 'approved']],
    ['after', [false, 'timed out, then approved']],
  ])('that runs after its deadline knows that a value came %s it', async (when, expected) => {
    const job = app.task('job', JOB, (task) =>
      task.waitFor('ok', { timeout: 3600 }).catch(async () => `timed out, then ${String(await task.waitFor('ok'))}`),
    );
    const [hasStarted, release] = [Promise.withResolvers(), Promise.withResolvers()];
    const blocker = app.task('blocker', () => {
      hasStarted.resolve(undefined);
      return release.promise;
    });
    await work(1);
    const { id } = await job.delay();
    await parked();
    await blocker.delay();
    await hasStarted.promise;
    const endWaitAt = (untilMs: number) =>
      app.broker.command(
        'HSET',
        `celeriac:job-results:${id}`,
        'celeriac:wait:ok',
        JSON.stringify({ kind: 'value', sinceMs: 0, untilMs }),
      );
    if (when === 'after') await endWaitAt(Date.now() - 1000);
    const { isAwaited } = await manager.sendToJob(id, 'ok', 'approved');
    if (when === 'before') await endWaitAt(Date.now());
    release.resolve(undefined);
    expect([isAwaited, await resultOf(id)]).toEqual(expected);
  });

  test('shows the attempt, the last error and the next time of a step with retries, and uses no retry of its task', async () => {
    const job = app.task('job', { ...JOB, maxRetries: 0 }, (task) =>
      task.step('mail', () => Promise.reject(new RangeError('503')), { maxRetries: 1, defaultRetryDelay: 3600 }),
    );
    await work();
    const { id } = await job.delay();
    await parked();
    const { steps, waiting } = await manager.getJob(id);
    const step = { name: 'mail', state: 'running', attempts: 1, error: 'RangeError: 503' };
    expect(steps).toMatchObject([{ ...step, retryAt: waiting?.until }]);
    expect((await api.ask(keyOf('root'), 'GET', `/jobs/${id}`)).body).toMatchObject({
      steps: [{ ...step, retry_at: waiting?.until }],
      waiting: { steps: [{ name: 'mail', kind: 'sleep', is_retry: true }] },
    });
    const shown = await promisify(execFile)(process.execPath, [
      CLI,
      '-b',
      url,
      '--result-backend',
      url,
      'jobs',
      'show',
      id,
    ]);
    expect(shown.stdout).toMatch(/mail +running +attempts=1 .*retry_at=\S+ +RangeError: 503/u);
    expect((await app.why(id)).summary).toContain('step "mail" has failed, and is retried at');

    // The count outlasts the job's id.
    await manager.pauseJob(id);
    await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
    const note = JSON.stringify({ retries: 1, atMs: 0, after: 0 });
    await app.broker.command('HSET', `celeriac:job-results:${id}`, 'celeriac:retry:mail', note);
    const next = await manager.resumeJob(id);
    await expect(resultOf(next)).rejects.toThrow('503');
    expect((await manager.getJob(next)).steps).toMatchObject([{ ...step, state: 'failed', attempts: 2 }]);
  });

  test('releases its permit, but keeps its unique key and its place in the order', async () => {
    const started: string[] = [];
    const define = (name: string, options: object) =>
      app.task(name, { ...JOB, ...options }, async (task, n: number) => {
        await task.step('start', () => started.push(`${name} ${n}`));
        return task.waitFor('go');
      });
    const limited = define('limited', { limits: { concurrency: 1 } });
    const ordered = define('ordered', { limits: { concurrency: 1, keepOrder: true } });
    const unique = define('unique', { unique: { by: [] }, acksLate: false });
    await work();
    const [first] = [await ordered.delay(1), await ordered.delay(2), await limited.delay(1), await limited.delay(2)];
    await unique.delay(1);
    await parked(4);
    await expect((await unique.delay(1)).get({ timeout: 60 })).rejects.toThrow('duplicate');
    expect(started.sort()).toEqual(['limited 1', 'limited 2', 'ordered 1', 'unique 1']);
    await manager.sendToJob(first.id, 'go', null);
    await until('the next in order', () => started.includes('ordered 2'));
  });

  test('does not repeat the progress that it reported before a wait', async () => {
    const seen: unknown[] = [];
    const job = app.task('job', JOB, async (task) => {
      for (const round of [1, 2, 3]) {
        await task.progress(round, 3);
        seen.push((await manager.getJob(task.request.id)).progress?.current);
        if (round < 3) await task.sleep(`pause ${round}`, 0.5);
      }
    });
    await work();
    await resultOf((await job.delay()).id);
    expect(seen).toEqual(seen.toSorted());
    expect(seen.at(-1)).toBe(3);
  });

  test('fails if a deploy has turned a finished step into a wait for a value', async () => {
    let runs = 0;
    const job = app.task('job', JOB, async (task) => {
      await ((runs += 1) === 1 ? task.step('approval', () => 'mail id') : task.waitFor('approval'));
      throw task.snooze(0);
    });
    await work();
    await expect(resultOf((await job.delay()).id)).rejects.toThrow('another kind of step');
  });

  test('runs again with more time if plain code beside its wait goes on', async () => {
    const job = app.task('job', JOB, (task) => Promise.race([task.sleep('deadline', 3600), sleep(400, 'done')]));
    await work();
    expect(await resultOf((await job.delay()).id)).toBe('done');
  });

  test('rolls back its resources, and leaves a circuit breaker usable', async () => {
    const log: string[] = [];
    const connection = {
      open: () => log.push('open'),
      commit: () => void log.push('commit'),
      rollback: () => void log.push('rollback'),
    };
    const breaker = circuitBreaker('bank', { failures: 1 });
    const job = app.task('job', JOB, async (task) => {
      await task.resource(connection);
      return breaker.run(() => task.waitFor('go'));
    });
    await work();
    const { id } = await job.delay();
    await parked();
    await manager.sendToJob(id, 'go', 1);
    expect(await resultOf(id)).toBe(1);
    expect(log).toEqual(['open', 'rollback', 'open', 'commit']);
  });
});

describe('a cached task that has begun its steps', () => {
  const cached = (middle: (task: TaskContext) => Promise<unknown>, owner = app) =>
    owner.task('cached', { ...JOB, cache: { key: '{item}' } }, async (task, isQuick: boolean, item = 'same') => {
      await task.step('reserve', () => item);
      if (!isQuick) await middle(task);
      return task.step('release', () => task.request.id);
    });

  test('runs the rest after a wait, although another call has filled the cache', async () => {
    const job = cached((task) => task.waitFor('go'));
    await work();
    const { id } = await job.delay(false);
    await parked();
    const other = await job.delay(true);
    expect(await resultOf(other.id)).toBe(other.id);
    expect(await resultOf((await job.delay(false)).id)).toBe(other.id);
    await manager.sendToJob(id, 'go', 1);
    expect(await resultOf(id)).toBe(id);
  });

  test('runs the rest after a retry, although another call has filled the cache', async () => {
    const job = cached(async (task) => task.request.retries === 0 && task.retry({ countdown: 3600 }));
    await work();
    const { id } = await job.delay(false);
    await parked();
    await resultOf((await job.delay(true)).id);
    await app.control.reschedule(id, { countdown: 0 });
    expect(await resultOf(id)).toBe(id);
  });

  test('runs the rest after a redelivery, although another call has filled the cache', async () => {
    const isHanging = Promise.withResolvers<null>();
    const hang = ({ signal }: TaskContext) =>
      new Promise((_, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason as Error));
        isHanging.resolve(null);
      });
    const first = autoClose(new Celeriac('jobs', { brokerUrl: url, resultBackend: url }));
    cached(hang, first);
    const worker = testWorker(first, { concurrency: 2 });
    await worker.start();
    const job = cached(async () => null);
    const { id } = await job.delay(false);
    await isHanging.promise;
    await resultOf((await job.delay(true)).id);
    await worker.stop('cold');
    await work();
    expect(await resultOf(id)).toBe(id);
  });

  test('runs the rest after a resume, although another call has filled the cache', async () => {
    let isBroken = true;
    const job = cached(async () => isBroken && Promise.reject(new Error('refused')));
    await work();
    const { id } = await job.delay(false);
    await expect(resultOf(id)).rejects.toThrow('refused');
    await resultOf((await job.delay(true)).id);
    isBroken = false;
    const resumed = await manager.resumeJob(id);
    expect(await resultOf(resumed)).toBe(resumed);
  });
});

describe('a value', () => {
  test('is refused by a failed job, and accepted under the same id once that is resumed', async () => {
    let isBroken = true;
    const job = app.task('job', JOB, async (task) => {
      await task.step('check', () => isBroken && Promise.reject(new Error('refused')));
      return task.waitFor('approval');
    });
    await work();
    const { id } = await job.delay();
    await until('the failure', async () => (await manager.getJob(id)).status === 'failed');
    await expect(manager.sendToJob(id, 'approval', 'yes')).rejects.toMatchObject({
      name: 'JobConflictError',
      status: 'failed',
    });
    isBroken = false;
    const resumed = await manager.resumeJob(id);
    expect(await manager.sendToJob(id, 'approval', 'yes')).toMatchObject({ jobId: resumed });
    expect(await resultOf(resumed)).toBe('yes');
  });

  test('may come early, and only the first one counts', async () => {
    const { id } = await approval().delay();
    expect(await manager.sendToJob(id, 'approval', true)).toMatchObject({ isAwaited: false, isRepeated: false });
    expect(await manager.sendToJob(id, 'approval', true)).toMatchObject({ isRepeated: true });
    await expect(manager.sendToJob(id, 'approval', false)).rejects.toThrow('another value');
    await expect(manager.sendToJob(id, 'large', 'x'.repeat(65_536))).rejects.toThrow('64 KiB');
    await expect(manager.sendToJob('unknown', 'approval', true)).rejects.toMatchObject({ name: 'JobNotFoundError' });
    await work();
    expect(await resultOf(id)).toBe(true);
    await expect(manager.sendToJob(id, 'other', 1)).rejects.toThrow('completed');
  });

  test('beats a date that has passed before the start only if it came in time, also after a replacement', async () => {
    const order = app.task('order', JOB, async (task, isReplaced: boolean = false) => {
      await task.step('pack', () => undefined);
      if (!isReplaced) return task.replace(app.signature(task.name, { args: [true] }));
      return Promise.race([task.waitFor('cancel'), task.sleep('window', new Date(untilMs)).then(() => 'shipped')]);
    });
    const [early, late] = [await order.delay(), await order.delay()];
    await manager.sendToJob(early.id, 'cancel', 'cancelled');
    const untilMs = Date.now() + 1;
    await until('the date', () => Date.now() > untilMs);
    await manager.sendToJob(late.id, 'cancel', 'cancelled');
    await work();
    expect([await resultOf(early.id), await resultOf(late.id)]).toEqual(['cancelled', 'shipped']);
  });

  test.each(['before', 'after'])(
    'that comes %s the record of the wait is not missed by a worker that is cut off after it has parked the job',
    async (when) => {
      const proxy = await Proxy.start(app.config.brokerUrl as string);
      const lost = autoClose(new Celeriac('lost', { brokerUrl: proxy.url, resultBackend: proxy.url }));
      lost.configure({ logger: keepingLogger() });
      lost.task('approval', JOB, (task) => task.waitFor('approval'));
      await testWorker(lost, { nodename: 'lost@h' }).start();
      onCleanup(() => proxy.refuse(false));
      // This loads the scripts, so that the proxy holds the calls that take effect.
      await approval().delay();
      await parked();
      const holding = proxy.hold('command', calls(when === 'before' ? WAIT : SUSPEND));
      const { id } = await app.sendTask('approval');
      const held = await holding;
      await manager.sendToJob(id, 'approval', when);
      const parking = proxy.hold('reply', calls(SUSPEND));
      held.pass();
      await parking;
      proxy.refuse(true);
      await work();
      expect(await resultOf(id)).toBe(when);
    },
  );

  test('follows a resume', async () => {
    const job = approval();
    await work();
    const { id } = await job.delay();
    await parked();
    await manager.pauseJob(id);
    await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
    const next = await manager.resumeJob(id);
    expect(await manager.sendToJob(id, 'approval', 7)).toMatchObject({ jobId: next });
    expect(await resultOf(id)).toBe(7);
  });

  test('comes over HTTP only from an admin, by any route', async () => {
    approval();
    await work();
    const id = await api.create(keyOf('alice'), { task_name: 'approval' });
    const [path, args] = [`/jobs/${id}/values`, [id, 'approval', 'alice']];
    expect((await api.ask(keyOf('alice'), 'POST', path, { name: 'approval', value: 'alice' })).status).toBe(403);
    expect((await api.ask(keyOf('alice'), 'POST', '/jobs', { task_name: 'celeriac.send_to_job', args })).status).toBe(
      403,
    );
    expect((await api.ask(keyOf('root'), 'POST', path, { name: 'approval', value: 'root' })).status).toBe(200);
    expect(await resultOf(id)).toBe('root');
    expect(api.lines.filter((line) => /root.*send|send.*root/u.test(line))).toHaveLength(1);
  });

  test.each([
    [false, ['0: true', '1: false', '2', '3']],
    [true, ['0', '1', '2', '3']],
  ])('is audited only if it is true or false, with celeriac_hide_arguments %s', async (isHidden, details) => {
    const own = await startJobApi(server.freshDb(), { celeriacHideArguments: isHidden });
    const id = await own.manager.createJob('approval');
    for (const [name, value] of [true, false, 'true', { approved: true }].entries())
      await own.ask(keyOf('root'), 'POST', `/jobs/${id}/values`, { name: String(name), value });
    const entries = (await own.app.broker.command('XRANGE', 'celeriac:audit', '-', '+')) as [string, string[]][];
    expect(entries.map(([, fields]) => fields[fields.indexOf('detail') + 1])).toEqual(details);
  });

  test('reaches a job through the built-in task, even before the job is known', async () => {
    const job = approval();
    await work();
    const sending = await app.sendTask('celeriac.send_to_job', { args: ['later', 'approval', 5] });
    await until('the retry', async () => (await sending.state()) === 'RETRY');
    expect(await resultOf((await job.applyAsync({ taskId: 'later' })).id)).toBe(5);
  });
});

describe('a child', () => {
  test('has the owner of its parent, and is cancelled when the call times out', async () => {
    const child = approval();
    app.task('parent', JOB, (task) => task.call('child', child.s(), { timeout: 0.5 }));
    await work();
    const id = await manager.createJob('parent', { userId: 'ann' });
    await expect(resultOf(id)).rejects.toThrow('has timed out');
    const childId = (await manager.getJob(id)).steps?.[0]?.taskId as string;
    // The timeout may pass before a worker has registered the child.
    await until('the record', () => app.broker.command('EXISTS', `celeriac:job:${childId}`));
    await until('the cancel', async () => (await manager.getJob(childId)).status === 'cancelled');
    expect((await manager.getJob(childId)).userId).toBe('ann');
  });

  test('is cancelled when its paused parent is restarted', async () => {
    const child = approval();
    const parent = app.task('parent', JOB, (task) => task.call('child', child.s()));
    await work();
    const { id } = await parent.delay();
    await parked(2);
    const { steps } = await manager.pauseJob(id);
    await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
    await manager.restartJob(id);
    await expect(resultOf(steps?.[0]?.taskId as string)).rejects.toThrow('revoked');
  });

  test('does not let its running parent go on when both are cancelled', async () => {
    const child = approval();
    const parent = app.task('parent', JOB, (task) =>
      Promise.race([
        task.call('child', child.s()).catch(() => 'went on'),
        task.step('busy', () => once(task.signal, 'abort')),
      ]),
    );
    await work();
    const { id } = await parent.delay();
    await parked();
    await manager.cancelJob(id);
    await until('the end', async () => (await app.broker.command('HEXISTS', `celeriac:job:${id}`, 'ended')) === 1);
    expect((await manager.getJob(id)).status).toBe('cancelled');
  });

  test('does not let its running parent go on if the revoke of the cancelled parent is lost', async () => {
    const [child, release] = [approval(), Promise.withResolvers()];
    const parent = app.task('parent', JOB, (task) =>
      Promise.all([
        task.call('child', child.s()).catch(() => release.resolve(undefined)),
        task.step('busy', () => release.promise),
      ]),
    );
    await work();
    const { id } = await parent.delay();
    await parked();
    const revoke = app.control.revoke.bind(app.control);
    jest
      .spyOn(app.control, 'revoke')
      .mockImplementation((ids, options) => (ids === id ? Promise.resolve([]) : revoke(ids, options)));
    await manager.cancelJob(id);
    await until('the end', async () => (await app.broker.command('HEXISTS', `celeriac:job:${id}`, 'ended')) === 1);
    expect((await manager.getJob(id)).status).toBe('cancelled');
  });

  test('is not cancelled with a parent that has only joined it', async () => {
    const release = Promise.withResolvers<string>();
    const shared = app.task('shared', { job: true, unique: { onDuplicate: 'join' } }, () => release.promise);
    const parent = app.task('parent', JOB, (task) => task.call('shared', shared.s()));
    await work(3);
    const first = await shared.delay();
    await until('the start', async () => (await manager.getJob(first.id)).status === 'running');
    const { id } = await parent.delay();
    await until('the wait', async () => (await manager.getJob(id)).waiting != null);
    await manager.cancelJob(id);
    await expect(resultOf(id)).rejects.toThrow('revoked');
    release.resolve('done');
    expect(await resultOf(first.id)).toBe('done');
  });

  test('stores its result after it has replaced itself with a task that ignores results', async () => {
    const heir = app.task('heir', { ignoreResult: true }, () => 'inherited');
    const child = app.task('child', { bind: true }, (task) => task.replace(heir.s()));
    const parent = app.task('parent', JOB, (task) => task.call('child', child.s()));
    await work();
    expect(await resultOf((await parent.delay()).id)).toBe('inherited');
  });

  test.each(['handler', 'step'])('that has lost a race is awaited by its %s without a slot', async (place) => {
    let runs = 0;
    const [slow, fast] = [approval(), app.task('fast', () => 'fast')];
    const parent = app.task('parent', JOB, (task) => {
      runs += 1;
      const race = () => Promise.race([task.call('slow', slow.s()), task.call('fast', fast.s())]);
      return place === 'step' ? task.step('race', race) : race();
    });
    await work(3);
    const { id } = await parent.delay();
    await until('the wait for the loser', async () => (await manager.getJob(id)).waiting?.steps.length === 1);
    const before = runs;
    await manager.sendToJob((await manager.getJob(id)).waiting?.steps[0]?.taskId as string, 'approval', 'slow');
    expect(await resultOf(id)).toBe('fast');
    expect(runs).toBe(before + 1);
    expect(api.lines.filter((line) => line.includes('went on'))).toEqual([]);
  });

  test('must be called with the same arguments in each run', async () => {
    const child = app.task('child', (value: number) => parked().then(() => value));
    const parent = app.task('parent', JOB, (task) =>
      task.call('child', child.s(Math.random()).set({ countdown: 0.5 })),
    );
    await work();
    await expect(resultOf((await parent.delay()).id)).rejects.toThrow('other arguments');
  });
});

describe('without a worker', () => {
  test('runTask supplies results and values, and skips sleeps', async () => {
    const job = app.task('job', JOB, async (task) => {
      await task.sleep('week', 7 * 86_400);
      const late = await task.waitFor('late').catch((error: unknown) => String(error));
      return [await task.call('load', app.signature('load')), await task.waitFor('approval'), late];
    });
    const steps = { load: 1, approval: true, late: new TimeoutError('too late') };
    expect((await runTask(job, { steps })).result).toEqual([1, true, 'TimeoutError: too late']);
  });

  test.each(['waitFor', 'call'])('runTask takes the outcomes of a repeated %s from a list', async (kind) => {
    const job = app.task('job', JOB, async (task) => {
      const wait = () => (kind === 'call' ? task.call('answer', app.signature('ask')) : task.waitFor('answer'));
      return wait()
        .catch(wait)
        .catch(() => 'timed out');
    });
    const [late, outcomeOf] = [new TimeoutError('late'), (answer: unknown) => runTask(job, { steps: { answer } })];
    expect((await outcomeOf([late, late])).result).toBe('timed out');
    expect((await outcomeOf([late, [1, 2]])).result).toEqual([1, 2]);
    expect((await outcomeOf([1, 2])).result).toEqual([1, 2]);
    expect(String((await outcomeOf(late)).error)).toContain('when a wait has ended (snoozed): "answer"');
    await expect(outcomeOf([late, 1, late])).rejects.toThrow('followed by at most one result');
  });

  test('a task class keeps its own methods call, sleep and waitFor', async () => {
    class Own extends TaskHandler {
      call = (): string => 'call';
      sleep(): string {
        return 'sleep';
      }
      waitFor(): string {
        return 'waitFor';
      }
      run(): string[] {
        return [this.call(), this.sleep(), this.waitFor()];
      }
    }
    expect((await runTask(app.task('own', {}, Own))).result).toEqual(['call', 'sleep', 'waitFor']);
  });
});
