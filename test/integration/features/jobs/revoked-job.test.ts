/** What Celery's revoke does to a job. Without `terminate`, it may be the pause of an older Python job manager. */
import { describe, expect, test } from '@jest/globals';
import { READ } from '../../../../src/features/jobs/store/access/scripts.ts';
import { STANDARD_KEYS } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, chain, chord, JobManager } from '../../../../src/index.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const redis = useRedis();

test('a revoked job fails its chord after the grace period, even if all worker slots are busy', async () => {
  const url = redis.freshDb();
  const app = autoClose(
    new Celeriac('revoked-job', { brokerUrl: url, resultBackend: url, workerPrefetchMultiplier: 1 }),
  );
  app.configure({ logger: keepingLogger([]) });
  const [started, end] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
  const job = app.task('job', { job: true }, () => 1);
  const body = app.task('body', (results: unknown) => results);
  const slow = app.task('slow', { acksLate: true }, () => {
    started.resolve(undefined);
    return end.promise;
  });
  autoClose(await startTestWorker(app, { concurrency: 1 }));
  onCleanup(() => end.resolve(undefined));
  const joined = await chord([job.s().set({ taskId: 'parked', countdown: 600 })], body.s()).applyAsync();
  const inspect = app.control.inspect({ timeout: 60, limit: 1 });
  await until('the job to be parked', async () => Object.values((await inspect.scheduled()) ?? {}).flat().length > 0);
  await slow.delay();
  await started.promise;
  await app.control.revoke('parked');
  await until('the chord to fail', async () => (await joined.state()) === 'FAILURE');
  expect(await app.asyncResult('parked').state()).toBe('REVOKED');
});

test('revoking a paused job also revokes the task for which its step waits', async () => {
  const url = redis.freshDb();
  const app = autoClose(new Celeriac('revoked-job', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger([]) });
  const child = app.task('child', () => 1);
  const parent = app.task('parent', { bind: true, job: true, queue: 'jobs' }, (task) =>
    task.call('call', child.s().set({ countdown: 600 })),
  );
  autoClose(await startTestWorker(app, { queues: ['jobs', 'celery'] }));
  const result = await parent.delay();
  const manager = autoClose(new JobManager(app));
  await until('the job to wait', async () => (await manager.getJob(result.id).catch(() => null))?.waiting != null);
  const { steps } = await manager.pauseJob(result.id);
  await until('the pause', async () => (await result.state()) === 'PAUSED');
  await result.revoke();
  await expect(app.asyncResult(String(steps?.[0]?.taskId)).get({ timeout: 60 })).rejects.toThrow('revoked');
});

/** Starts two workers. The job `job` waits for a child and then for a value, and runs until it is aborted once it has that. */
async function twoWorkers() {
  const url = redis.freshDb();
  const lines: string[] = [];
  const running = Promise.withResolvers<undefined>();
  const open = (): Celeriac => {
    const app = autoClose(new Celeriac('revoked-job', { brokerUrl: url, resultBackend: url }));
    app.configure({ logger: keepingLogger(lines) });
    const child = app.task('child', { queue: 'unserved' }, () => 1);
    app.task('parent', { bind: true, job: true }, (task) => task.call('call', child.s()));
    app.task('job', { bind: true, job: true }, async (task) => {
      if ((await task.waitFor('go')) === 'end') return 'ended';
      running.resolve(undefined);
      return new Promise((_, reject) =>
        task.signal.addEventListener('abort', () => reject(task.signal.reason as Error)),
      );
    });
    return app;
  };
  const startWorker = async (nodename: string, withoutMingle = true) => {
    const worker = testWorker(open(), { nodename, withoutMingle });
    await worker.start();
    return worker;
  };
  const workers = await Promise.all([startWorker('a@h'), startWorker('b@h')]);
  const app = open();
  const [manager, port] = [autoClose(new JobManager(app)), testPort(url)];
  const suspended = (id: string): Promise<void> =>
    until('the job to wait', async () => (await manager.getJob(id)).waiting != null);
  const pause = async (id: string): Promise<string> => {
    await suspended(id);
    await manager.pauseJob(id);
    await until('the pause', async () =>
      String(await port.command('GET', STANDARD_KEYS.meta(id))).includes('paused_at'),
    );
    return id;
  };
  const markPaused = (id: string): Promise<unknown> =>
    port.command('SET', STANDARD_KEYS.legacyMeta(id), JSON.stringify({ paused: true }), 'EX', 600);
  /** Resolves once both workers have handled the revoke. */
  const revoke = async (
    ids: string | string[],
    options: { terminate?: boolean; signal?: string } = {},
  ): Promise<void> => {
    expect(await app.control.revoke(ids, { ...options, reply: true, limit: 2, timeout: 60 })).toHaveLength(2);
  };
  const expectCancelled = async (...ids: string[]): Promise<void> => {
    for (const id of ids) {
      await until(
        `${id} to end`,
        async () => (await port.command('HGET', STANDARD_KEYS.record(id), 'ended_as')) !== null,
      );
      expect(await manager.getJob(id)).toMatchObject({ status: 'cancelled', state: 'REVOKED' });
      const keys = (await port.command('KEYS', `*${id}*`)) as string[];
      expect(await Promise.all(keys.map((key) => port.command('TTL', key)))).not.toContain(-1);
    }
    expect(lines.filter((line) => line.includes('could not'))).toEqual([]);
  };
  const all = { app, manager, port, lines, workers, running: running.promise };
  return { ...all, startWorker, suspended, pause, markPaused, revoke, expectCancelled };
}

describe('a revoke with terminate', () => {
  test('cancels a job that an older manager has paused, which a plain revoke leaves paused', async () => {
    const { manager, pause, markPaused, revoke, expectCancelled } = await twoWorkers();
    const id = await pause(await manager.createJob('job'));
    await markPaused(id);
    await revoke(id);
    expect((await manager.getJob(id)).status).toBe('paused');
    await revoke(id, { terminate: true });
    await expectCancelled(id);
    await expect(manager.resumeJob(id)).rejects.toMatchObject({ code: 'CELERIAC_JOB_CONFLICT' });
  });

  test('cancels a paused job whose message was discarded by the revoke of its pause, and its child', async () => {
    const { app, manager, lines, suspended, markPaused, revoke, expectCancelled } = await twoWorkers();
    const id = await manager.createJob('parent');
    await suspended(id);
    const child = (await manager.getJob(id)).steps?.[0]?.taskId as string;
    await revoke(id);
    await until('the discard', () => lines.some((line) => line.includes('Discarding revoked task')));
    await markPaused(id);
    expect((await manager.getJob(id)).status).toBe('paused');
    await revoke(id, { terminate: true });
    await expectCancelled(id);
    await expect(app.asyncResult(child).get({ timeout: 60 })).rejects.toThrow('revoked');
  });

  test('cancels a waiting job and its child at once, which cancelJob also does after a plain revoke', async () => {
    const { app, manager, lines, suspended, revoke, expectCancelled } = await twoWorkers();
    const [terminated, revoked] = await Promise.all([manager.createJob('parent'), manager.createJob('parent')]);
    const childOf = async (id: string) => {
      await suspended(id);
      return app.asyncResult((await manager.getJob(id)).steps?.[0]?.taskId as string);
    };
    const children = await Promise.all([terminated, revoked].map(childOf));
    await revoke(revoked);
    await until('the discard', () => lines.some((line) => line.includes('Discarding revoked task')));
    await manager.cancelJob(revoked);
    await revoke(terminated, { terminate: true });
    await expectCancelled(terminated);
    for (const child of children) await expect(child.get({ timeout: 60 })).rejects.toThrow('revoked');
  });

  test('cancels a paused job whose message is still queued', async () => {
    const { app, manager, lines, markPaused, revoke, expectCancelled } = await twoWorkers();
    const id = await manager.createJob('job', { queue: 'later' });
    await markPaused(id);
    await revoke(id, { terminate: true });
    await app.control.addConsumer('later');
    await until('the discard', () => lines.some((line) => line.includes('Discarding revoked task')));
    await expectCancelled(id);
  });

  test('stops the running job that continues the revoked one after two resumes', async () => {
    const { manager, lines, running, pause, revoke, expectCancelled } = await twoWorkers();
    const first = await pause(await manager.createJob('job'));
    const second = await pause(await manager.resumeJob(first));
    const third = await manager.resumeJob(second);
    await manager.sendToJob(first, 'go');
    await running;
    await revoke(first, { terminate: true, signal: 'SIGKILL' });
    await expectCancelled(third, second, first);
    expect(lines).toContainEqual(expect.stringContaining(`Terminating ${third} (9)`));
  });

  test('cancels a successor that is paused again, and fails its chord', async () => {
    const { app, manager, pause, markPaused, revoke, expectCancelled } = await twoWorkers();
    const joined = await chord([app.signature('job').set({ taskId: 'first' })], app.signature('child')).applyAsync();
    await until('the job to be known', () => manager.findJob('first'));
    const second = await pause(await manager.resumeJob(await pause('first')));
    await markPaused(second);
    await revoke('first', { terminate: true });
    await expectCancelled(second, 'first');
    // One worker may end the job while the other is still failing the chord.
    await until('the chord to fail', async () => (await joined.state()) === 'FAILURE');
  });

  test('cancels a suspended successor with its child, and a queued one', async () => {
    const { app, manager, suspended, pause, revoke, expectCancelled } = await twoWorkers();
    const [parent, job] = [await pause(await manager.createJob('parent')), await pause(await manager.createJob('job'))];
    const waiting = await manager.resumeJob(parent);
    await suspended(waiting);
    const child = (await manager.getJob(waiting)).steps?.[0]?.taskId as string;
    await app.control.cancelConsumer('celery', { reply: true, limit: 2, timeout: 60 });
    const queued = await manager.resumeJob(job);
    await revoke([parent, job], { terminate: true });
    await app.control.addConsumer('celery');
    await expectCancelled(waiting, parent, queued, job);
    await expect(app.asyncResult(child).get({ timeout: 60 })).rejects.toThrow('revoked');
  });

  test('does not bring back a successor that was forgotten', async () => {
    const { app, manager, port, pause, revoke } = await twoWorkers();
    const first = await pause(await manager.createJob('job'));
    const second = await manager.resumeJob(first);
    await manager.sendToJob(first, 'go', 'end');
    await app.asyncResult(second).get({ timeout: 60 });
    // A successor ends after its result, and `forgetJob` waits only two seconds for that.
    await until('its end', () => port.command('HEXISTS', STANDARD_KEYS.record(second), 'ended'));
    await manager.forgetJob(second);
    await revoke(first, { terminate: true });
    // The workers handle commands in order, so this reply follows any revoke that they have passed on.
    await revoke('other');
    expect([await manager.findJob(second), (await manager.getJob(first)).status]).toEqual([null, 'completed']);
  });

  test('changes no key of a paused job that only Python knows', async () => {
    const { port, revoke } = await twoWorkers();
    const meta = JSON.stringify({ created_at: '2026-01-01T00:00:00', paused: true, status: 'paused' });
    const stored = { 'checkpoint:py-2': '{}', 'job:meta:py-2': meta, 'job:pause:py-2': '1', 'job_meta:py-1': meta };
    await port.command('MSET', ...Object.entries(stored).flat());
    await revoke(['py-1', 'py-2'], { terminate: true });
    const keys = ((await port.command('KEYS', '*:py-*')) as string[]).sort();
    const read = async (key: string): Promise<unknown[]> => [
      key,
      await port.command('GET', key),
      await port.command('TTL', key),
    ];
    expect(await Promise.all(keys.map(read))).toEqual(Object.entries(stored).map((entry) => [...entry, -1]));
  });
});

test('a plain revoke does not reach the successor, nor does a worker that learns of it at its start', async () => {
  const { app, manager, workers, startWorker, suspended, pause, markPaused, revoke } = await twoWorkers();
  const first = await pause(await manager.createJob('job'));
  await markPaused(first);
  await revoke(first);
  const second = await manager.resumeJob(first);
  await suspended(second);
  await revoke(first);
  await startWorker('c@h', false);
  await Promise.all(workers.map((worker) => worker.stop()));
  expect(await app.control.inspect({ limit: 1, timeout: 60 }).revoked()).toEqual({ 'c@h': [first] });
  await manager.sendToJob(first, 'go', 'end');
  expect(await app.asyncResult(first).get({ timeout: 60 })).toBe('ended');
});

describe('a running job that is revoked, and then has only waits left', () => {
  /** Revokes a job during a step beside a child. `endStep` lets the run end. Only the worker's backend uses the proxy. */
  async function revokedInStep({ isPause }: { isPause: boolean }) {
    const url = redis.freshDb();
    const [proxy, port, lines] = [await Proxy.start(url), testPort(url), [] as string[]];
    const stepEnd = Promise.withResolvers<undefined>();
    let stepRuns = 0;
    const open = (resultBackend: string): Celeriac => {
      const own = autoClose(new Celeriac('revoked-job', { brokerUrl: url, resultBackend }));
      own.configure({ logger: keepingLogger(lines) });
      const child = own.task('child', { queue: 'children' }, () => 'done');
      const work = (): Promise<undefined> => ((stepRuns += 1), stepEnd.promise);
      own.task('job', { bind: true, job: true }, (task) =>
        Promise.all([task.call('call', child.s()), task.step('work', work)]),
      );
      return own;
    };
    const [app, worker] = [open(url), testWorker(open(proxy.url))];
    await worker.start();
    onCleanup(() => stepEnd.resolve(undefined));
    const manager = autoClose(new JobManager(app));
    const id = await manager.createJob('job');
    await until('the step and the child', async () => stepRuns === 1 && (await port.command('LLEN', 'children')) === 1);
    const sent = JSON.parse(String(await port.command('LINDEX', 'children', 0))) as { headers: { id: string } };
    const child = app.asyncResult(sent.headers.id);
    await app.control.revoke(id, { reply: true, limit: 1, timeout: 60 });
    if (isPause) await port.command('SET', STANDARD_KEYS.legacyMeta(id), JSON.stringify({ paused: true }), 'EX', 600);
    const endStep = (): void => stepEnd.resolve(undefined);
    /** Ends the step, and holds the reply that tells the worker whether the job is paused. */
    const holdCheck = () => {
      const holding = proxy.hold('reply', calls(READ));
      endStep();
      return holding;
    };
    const expectCancelled = async (): Promise<void> => {
      await until('the end', async () => (await port.command('HGET', STANDARD_KEYS.record(id), 'ended_as')) !== null);
      expect(await manager.getJob(id)).toMatchObject({ status: 'cancelled', state: 'REVOKED' });
      await expect(child.get({ timeout: 60 })).rejects.toThrow('revoked');
      expect(lines.filter((line) => line.includes('waits in step'))).toEqual([]);
    };
    const expectResumable = async (): Promise<void> => {
      await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
      expect(await port.command('HEXISTS', STANDARD_KEYS.record(id), 'held_at')).toBe(1);
      expect([(await manager.getJob(id)).status, await child.state()]).toEqual(['paused', 'PENDING']);
      await manager.resumeJob(id);
      await app.control.addConsumer('children');
      await until('the end', async () => (await manager.getJob(id)).status === 'completed');
      expect([await app.asyncResult(id).get(), stepRuns]).toEqual([['done', null], 1]);
    };
    return { app, id, lines, proxy, worker, endStep, holdCheck, expectCancelled, expectResumable };
  }

  test('is paused if the revoke was part of a pause, and keeps its step and its child', async () => {
    const { endStep, expectResumable } = await revokedInStep({ isPause: true });
    endStep();
    await expectResumable();
  });

  test('ends at once with its child after a plain revoke', async () => {
    const { endStep, expectCancelled } = await revokedInStep({ isPause: false });
    endStep();
    await expectCancelled();
  });

  test('is not cancelled if its worker fails to read whether it is paused', async () => {
    const { proxy, endStep, expectResumable } = await revokedInStep({ isPause: true });
    let reads = 0;
    proxy.fail((command) => calls(READ)(command) && (reads += 1) === 1);
    endStep();
    await expectResumable();
  });

  test('ends at once with its child if it is terminated while its worker reads that it is paused', async () => {
    const { app, id, lines, holdCheck, expectCancelled } = await revokedInStep({ isPause: true });
    const held = await holdCheck();
    await app.control.revoke(id, { terminate: true });
    await until('the terminate', () => lines.some((line) => line.includes(`Terminating ${id}`)));
    held.pass();
    await expectCancelled();
  });

  test.each(['warm', 'cold'] as const)('is paused by the next worker after a %s stop during that read', async (how) => {
    const { app, worker, holdCheck, expectResumable } = await revokedInStep({ isPause: true });
    const held = await holdCheck();
    const stopping = worker.stop(how);
    if (how === 'cold') await until('the requeue', async () => (await app.broker.command('LLEN', 'celery')) === 1);
    held.pass();
    await stopping;
    await testWorker(app, { nodename: 'next@h' }).start();
    await expectResumable();
  });
});

/** The job `nested` calls itself `depth` times. Each run goes on beside its call until it is aborted. */
function nestedJobs(url: string, started: string[]): Celeriac {
  const app = autoClose(new Celeriac('revoked-job', { brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 600 }));
  app.configure({ logger: keepingLogger([]) });
  app.task('nested', { bind: true, job: true }, (task, depth: number) => {
    const work = task.step('work', () => {
      started.push(task.request.id);
      return new Promise((_, reject) =>
        task.signal.addEventListener('abort', () => reject(task.signal.reason as Error)),
      );
    });
    const child = app.signature('nested', { args: [depth - 1], queue: 'children' });
    return depth === 0 ? work : Promise.all([task.call('child', child), work]);
  });
  return app;
}

test('a revoke with terminate cancels the children of a job whose worker has just died', async () => {
  const url = redis.freshDb();
  const [proxy, started] = [await Proxy.start(url), [] as string[]];
  const [doomed, app] = [nestedJobs(proxy.url, started), nestedJobs(url, started)];
  const workers = [
    testWorker(doomed, { nodename: 'doomed@h' }),
    testWorker(app, { queues: app.queues.select({ nodename: 'test@h', include: ['children'] }) }),
  ];
  await Promise.all(workers.map((worker) => worker.start()));
  onCleanup(() => (proxy.refuse(false), Promise.all(workers.map((worker) => worker.stop('cold')))));
  const parent = await app.sendTask('nested', { args: [2] });
  await until('all three jobs to run', () => started.length === 3);
  // To Redis and the other worker, this is a death. The lease outlasts the test, so the message is not recovered.
  proxy.refuse(true);
  await parent.revoke({ terminate: true });
  const manager = autoClose(new JobManager(app));
  for (const id of started.filter((each) => each !== parent.id)) {
    await expect(app.asyncResult(id).get({ timeout: 60 })).rejects.toMatchObject({ name: 'TaskRevokedError' });
    expect((await manager.getJob(id)).status).toBe('cancelled');
  }
  expect((await manager.getJob(parent.id)).status).toBe('cancelled');
});

test('the revokes that cancelJob causes do not multiply with the number of workers', async () => {
  const countRevokes = async (workerCount: number): Promise<number> => {
    const url = redis.freshDb();
    const [proxy, started] = [await Proxy.start(url), [] as string[]];
    let revokes = 0;
    proxy.interceptReplies((held) => {
      const bodies = held.command.flatMap((word) => /"body": ?"([^"]+)"/u.exec(word)?.[1] ?? []);
      if (bodies.some((body) => /"method": ?"revoke"/u.test(atob(body)))) revokes += 1;
      held.pass();
    });
    const workers = Array.from({ length: workerCount }, (_, i) => {
      const [own, nodename] = [nestedJobs(proxy.url, started), `w${i}@h`];
      const queues = own.queues.select({ nodename, include: ['celery', 'children'] });
      return testWorker(own, { nodename, queues, concurrency: 4 });
    });
    await Promise.all(workers.map((worker) => worker.start()));
    const app = nestedJobs(proxy.url, started);
    const { id } = await app.sendTask('nested', { args: [3] });
    await until('all four jobs to run', () => started.length === 4);
    await autoClose(new JobManager(app)).cancelJob(id);
    for (const each of started) await until('the end', async () => (await app.asyncResult(each).state()) === 'REVOKED');
    await Promise.all(workers.map((worker) => worker.stop()));
    return revokes;
  };
  const [few, many] = [await countRevokes(1), await countRevokes(6)];
  expect(few).toBeGreaterThan(0);
  // A job's own worker may or may not find its child cancelled already, so the number varies a little.
  expect(many).toBeLessThanOrEqual(2 * few);
});

describe('a resume from a Python manager that is still queued', () => {
  /** The job `first` is followed by a task. Its resume `second` waits in a queue that no worker consumes yet. */
  async function queuedResume({ isPaused }: { isPaused: boolean }) {
    const world = await twoWorkers();
    const { app, manager, port, suspended, pause } = world;
    const next = await chain(
      app.signature('job').set({ taskId: 'first' }),
      app.signature('child', { immutable: true }),
    ).applyAsync();
    await until('the job to be known', () => manager.findJob('first'));
    await (isPaused ? pause('first') : suspended('first'));
    const metadata = { resumed_from: 'first' };
    const meta = { task_name: 'job', created_at: '2026-01-01T00:00:00', metadata };
    const setStatus = (status: string): Promise<unknown> =>
      port.command('SET', STANDARD_KEYS.meta('second'), JSON.stringify({ ...meta, status }));
    await setStatus('pending');
    const kwargs = { original_job_id: 'first', resume_from: {} };
    await app.sendTask('job', { taskId: 'second', queue: 'later', kwargs, headers: { metadata } });
    const deliver = (): Promise<unknown> => app.control.addConsumer('later');
    return { ...world, next, setStatus, deliver };
  }

  test.each([
    ['a revoke with terminate and the status "cancelled"', true],
    ['a revoke with terminate alone', false],
  ])('ends the paused job and its chain after %s', async (_, setsStatus) => {
    const { next, setStatus, deliver, revoke, expectCancelled } = await queuedResume({ isPaused: true });
    await revoke('second', { terminate: true });
    if (setsStatus) await setStatus('cancelled');
    await deliver();
    await expectCancelled('second', 'first');
    await until('the chain to end', () => next.ready());
  });

  test('cancels nothing after the plain revoke with which that manager pauses it', async () => {
    const { app, manager, next, deliver, markPaused, revoke } = await queuedResume({ isPaused: true });
    await markPaused('second');
    await revoke('second');
    await deliver();
    await until('the pause', async () => (await app.asyncResult('second').state()) === 'PAUSED');
    expect([(await manager.getJob('first')).status, await next.state()]).toEqual(['resumed', 'PENDING']);
    const third = await manager.resumeJob('second');
    await manager.sendToJob(third, 'go', 'end');
    expect(await app.asyncResult('first').get({ timeout: 60 })).toBe('ended');
  });

  test('leaves a job that is not paused alone when it is cancelled', async () => {
    const { app, manager, setStatus, deliver, revoke, expectCancelled } = await queuedResume({ isPaused: false });
    await revoke('second', { terminate: true });
    await setStatus('cancelled');
    await deliver();
    await expectCancelled('second');
    await manager.sendToJob('first', 'go', 'end');
    expect(await app.asyncResult('first').get({ timeout: 60 })).toBe('ended');
  });
});
