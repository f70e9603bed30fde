/** What a pause keeps, what the cancel of a paused job releases, and a pause that a worker makes too late. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { Socket } from 'node:net';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { DELETE_DETACHED, SEARCH_LIST } from '../../../../src/broker/places/scripts.ts';
import { CANCEL, FAIL, SHELVE } from '../../../../src/features/jobs/store/access/action-scripts.ts';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, chain, JobManager, type TaskContext } from '../../../../src/index.ts';
import { Reconciler, type ReconcilePorts } from '../../../../src/features/jobs/upkeep/reconcile.ts';
import { reconcilePorts } from '../../../../src/manager/ports.ts';
import { messageOf } from '../../../../src/manager/sending.ts';
import { entryText } from '../../../../src/protocol/redelivery.ts';
import { WholeFloat } from '../../../../src/protocol/values/python-number.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { shelve } from '../../../support/job-writes.ts';
import { calls, named, Proxy, type Matcher } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { checkTwice } from '../../../support/upkeep.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const ID = 'the-job';
const LOCK = 'qo_import_file-a.csv';
const redis = useRedis();
let url: string;
let manager: JobManager;

function appAt(at: string, settings: object = {}): Celeriac {
  const app = autoClose(new Celeriac('shop', { brokerUrl: at, resultBackend: at, ...settings }));
  app.configure({ logger: keepingLogger() });
  return app;
}

beforeEach(() => {
  url = redis.freshDb();
  // The manager lacks the task's definition.
  manager = autoClose(new JobManager(appAt(url)));
});

async function work(run: (task: TaskContext) => Promise<unknown>, settings: object = {}, at = url) {
  const app = appAt(at, settings);
  const options = { bind: true, job: true, pythonLock: { library: 'celery-once', params: ['file'] } } as const;
  app.task('import', options, (task, _file: string) => run(task));
  const worker = testWorker(app);
  await worker.start();
  return worker;
}

const command = (...words: [string, ...string[]]) => manager.app.broker.command(...words);
const create = () => manager.createJob('import', { jobId: ID, args: ['a.csv'] });
const isShelved = () => until('the pause', async () => (await command('HEXISTS', keys.record(ID), 'held_at')) === 1);

async function ports(): Promise<ReconcilePorts> {
  const { store, backend } = await manager.parts();
  return reconcilePorts(manager.app, store, backend);
}

async function pauseItself(task: TaskContext): Promise<void> {
  if (task.request.id === ID) await manager.pauseJob(ID);
  await task.waitFor('go');
}

describe('a pause keeps the progress', () => {
  const rows = { rows: 7 };

  test.each<[string, (task: TaskContext) => Promise<unknown>]>([
    ['of updateState', (task) => task.updateState({ state: 'PROGRESS', meta: rows })],
    ['of a state with another name', (task) => task.updateState({ state: 'IMPORTING', meta: rows })],
    [
      'that updateState has reported after task.progress',
      (task) => task.progress(1, 10).then(() => task.updateState({ state: 'PROGRESS', meta: rows })),
    ],
  ])('%s, for the manager and for Python', async (_which, report) => {
    await work((task) => report(task).then(() => pauseItself(task)));
    await create();
    await isShelved();
    expect((await manager.getJob(ID)).progress).toEqual(rows);
    expect(await manager.app.asyncResult(ID).meta()).toMatchObject({ status: 'PAUSED', result: rows });
  });
});

describe('with compressed results', () => {
  const settings = { resultCompression: 'gzip' };

  test('a job that reports progress without a break can be paused, resumed and cancelled', async () => {
    await work(async (task) => {
      for (let row = 0; ; row += 1) await task.progress(row, 1e9).then(() => task.pausePoint());
    }, settings);
    const compressing = autoClose(new JobManager(appAt(url, settings)));
    const reports = (id: string) => until('progress', async () => (await manager.getJob(id)).state === 'PROGRESS');
    await reports(await create());
    await compressing.pauseJob(ID);
    await isShelved();
    expect(await manager.getJob(ID)).toMatchObject({ status: 'paused', state: 'PAUSED' });
    const next = await compressing.resumeJob(ID);
    await reports(next);
    expect(await compressing.cancelJob(ID)).toMatchObject({ status: 'cancelled' });
    await until('the end', async () => (await command('HGET', keys.record(next), 'ended_as')) === 'cancelled');
    expect((await manager.getJob(next)).state).toBe('REVOKED');
  });

  test('a pause does not overwrite a success that is stored just before it', async () => {
    const proxy = await Proxy.start(url);
    await work(pauseItself, settings, proxy.url);
    const shelving = proxy.hold('command', calls(SHELVE));
    await create();
    const held = await shelving;
    await (await appAt(url, settings).backend()).store({ taskId: ID, state: 'SUCCESS', result: 1, traceback: null });
    held.pass();
    await isShelved();
    expect(await manager.app.asyncResult(ID).get()).toBe(1);
  });
});

test('a pause waits for the replicas', async () => {
  const proxy = await Proxy.start(url);
  const app = appAt(url, { resultBackend: proxy.url, celeriacWaitForReplicas: 1 });
  await create();
  const { store } = await autoClose(new JobManager(app)).parts();
  proxy.fail(named('WAIT'));
  await expect(shelve(store, ID)).rejects.toThrow('refused by the test');
});

test('a worker that has lost its lease does not shelve the job that another worker runs', async () => {
  const proxy = await Proxy.start(url);
  const finish: PromiseWithResolvers<void> = Promise.withResolvers();
  const starts: string[] = [];
  const run = async (task: TaskContext): Promise<string> => {
    if (starts.push('start') === 1) await manager.pauseJob(ID);
    await task.step('first', () => (starts.length > 1 ? finish.promise : undefined));
    await task.pausePoint();
    return 'done';
  };
  const lease = { celeriacLeaseSeconds: 2 };
  await work(run, lease, proxy.url);
  const shelving = proxy.hold('command', calls(SHELVE));
  await create();
  const held = await shelving;
  const recover = proxy.stall();
  expect(await manager.resumeJob(ID)).toBe(ID);
  await work(run, lease);
  await until('the other worker to take over', () => starts.length === 2);
  // With a new request, the job has its flag again, as the first worker has seen it.
  await manager.pauseJob(ID);
  const refused = proxy.hold('reply', calls(SHELVE));
  recover();
  held.pass();
  (await refused).pass();
  await until('the first worker to rejoin', async () => (await command('ZCARD', new BrokerKeys().members)) === 2);
  expect(await manager.getJob(ID)).toMatchObject({ status: 'running', isPauseRequested: true });
  await manager.resumeJob(ID);
  finish.resolve();
  expect([await manager.app.asyncResult(ID).get(), starts.length]).toEqual(['done', 2]);
});

test('a revoke leaves a paused job alone that is resumed while the worker acts on it', async () => {
  const proxy = await Proxy.start(url);
  await work(pauseItself, {}, proxy.url);
  await create();
  await isShelved();
  const cancelling = proxy.hold('command', calls(CANCEL));
  const revoking = manager.app.control.revoke(ID, { reply: true, limit: 1, timeout: 60 });
  const held = await cancelling;
  const next = await manager.resumeJob(ID);
  held.pass();
  await revoking;
  expect(await manager.getJob(ID)).toMatchObject({ status: 'resumed', resumedAs: next });
  await manager.sendToJob(ID, 'go');
  await until('its end', async () => (await manager.getJob(ID)).status === 'completed');
});

describe('a purge of a paused job that has its message', () => {
  let proxy: Proxy;
  let purger: Celeriac;

  beforeEach(async () => {
    proxy = await Proxy.start(url);
    purger = appAt(proxy.url);
  });

  /** Returns the job's id. One that has begun is the successor of a paused job, and has a chain. */
  async function pausedInQueue(hasBegun: boolean): Promise<string> {
    if (!hasBegun) await create();
    else {
      const worker = await work(pauseItself);
      const first = manager.app.signature('import', { args: ['a.csv'], taskId: ID });
      await chain(first, manager.app.signature('import', { taskId: 'rest' })).applyAsync();
      await isShelved();
      await worker.stop();
    }
    const id = hasBegun ? await manager.resumeJob(ID) : ID;
    await manager.pauseJob(id);
    return id;
  }

  test.each([
    ['cancel', CANCEL, false],
    ['fail', FAIL, true],
  ])('does not %s it if it has been resumed since', async (_verb, script, hasBegun) => {
    const id = await pausedInQueue(hasBegun);
    // A manager that has the task sends a successor, and does not count on the old message.
    manager.app.task('import', (_file: string) => undefined);
    const ending = proxy.hold('command', calls(script));
    const purging = purger.control.purge();
    const held = await ending;
    const next = await manager.resumeJob(id);
    held.pass();
    expect(await purging).toBe(1);
    expect(await manager.getJob(id)).toMatchObject({ status: 'resumed', resumedAs: next });
    expect(await manager.app.asyncResult('rest').state()).toBe('PENDING');
    await work(() => Promise.resolve('done'));
    expect(await manager.app.asyncResult(hasBegun ? 'rest' : id).get()).toBe('done');
  });

  test('fails it once, and not as purged, if it has two messages', async () => {
    const id = await pausedInQueue(true);
    await command('LPUSH', 'celery', (await command('LINDEX', 'celery', '0')) as string);
    expect(await purger.control.purge()).toBe(2);
    for (const each of [ID, id, 'rest'])
      await expect(manager.app.asyncResult(each).get()).rejects.toThrow('Resume the job');
  });

  test('refuses a resume from its cancel on', async () => {
    await pausedInQueue(false);
    const ending = proxy.hold(
      'reply',
      (words, reply) => words.includes(keys.record(ID)) && String(reply).includes('done'),
    );
    const purging = purger.control.purge();
    const held = await ending;
    await expect(manager.resumeJob(ID)).rejects.toThrow('is cancelled');
    held.pass();
    await purging;
    await expect(manager.app.asyncResult(ID).get()).rejects.toThrow('purged');
  });

  test('is completed by the upkeep if it dies after it has failed the job', async () => {
    const id = await pausedInQueue(true);
    await command('SCRIPT', 'LOAD', FAIL.lua);
    const ending = proxy.hold('reply', calls(FAIL));
    const purging = purger.control.purge();
    const held = await ending;
    await checkTwice(manager.app, 48, (await ports()).follow);
    expect(await Promise.all([ID, id, 'rest'].map((each) => manager.app.asyncResult(each).state()))).toEqual([
      'FAILURE',
      'FAILURE',
      'FAILURE',
    ]);
    held.pass();
    await purging;
  });
});

describe.each(['stored', 'only in the queue'])(
  'a purge that dies after its cancel of a job whose message is %s',
  (place) => {
    test.each(['manager', 'upkeep'])('is completed by the %s, with its chain and its lock', async (by) => {
      const proxy = await Proxy.start(url);
      const purger = appAt(proxy.url);
      const options = { job: true, pythonLock: { library: 'celery-once', params: ['file'] } } as const;
      purger.task('import', options, (_file: string) => undefined);
      const first = purger.signature('import', { args: ['a.csv'], taskId: ID });
      const rest = purger.signature('next', { taskId: 'rest' });
      await chain(first, rest).applyAsync();
      const message = { ...messageOf('import', { args: ['a.csv'] }), chain: [JSON.parse(JSON.stringify(rest))] };
      const { store } = await manager.parts();
      await store.transitions.registerIfNew(ID, { message, isComplete: place === 'stored', etaMs: null });
      await command('SET', LOCK, '1');
      await command('SCRIPT', 'LOAD', CANCEL.lua);
      const ending = proxy.hold('reply', calls(CANCEL));
      const purging = purger.control.purge();
      const held = await ending;
      if (by === 'manager') await manager.start();
      else await checkTwice(manager.app, 0, (await ports()).follow);
      await until('the end', async () => (await command('HGET', keys.record(ID), 'ended_as')) === 'cancelled');
      for (const id of [ID, 'rest'])
        await expect(manager.app.asyncResult(id).get({ timeout: 5 })).rejects.toThrow('purged');
      expect(await command('EXISTS', LOCK)).toBe(0);
      held.pass();
      await purging;
    });
  },
);

test('a purge ends its jobs side by side, in a few writes to Redis', async () => {
  const ids = await Promise.all(Array.from({ length: 200 }, () => manager.createJob('import')));
  const purger = manager.app;
  const write = jest.spyOn(Socket.prototype, '_write');
  const writeMany = jest.spyOn(Socket.prototype, '_writev');
  onCleanup(() => void jest.restoreAllMocks());
  expect(await purger.control.purge()).toBe(200);
  expect(write.mock.calls.length + writeMany.mock.calls.length).toBeLessThan(200);
  const jobs = await Promise.all(ids.map((id) => manager.getJob(id)));
  expect(new Set(jobs.map(({ status, error }) => `${status}: ${error?.message}`))).toEqual(
    new Set(['cancelled: purged']),
  );
});

test('a purge ends the job and the chain among the messages that have filled Redis', async () => {
  const { app } = manager;
  await create();
  await chain(app.signature('first'), app.signature('next', { taskId: 'rest' })).applyAsync();
  await Promise.all(Array.from({ length: 200 }, () => app.sendTask('large', { args: ['x'.repeat(50_000)] })));
  const [, used] = /used_memory:(\d+)/u.exec((await command('INFO', 'memory')) as string) ?? [];
  onCleanup(() => command('CONFIG', 'SET', 'maxmemory', '0'));
  await command('CONFIG', 'SET', 'maxmemory', String(Number(used) - 5_000_000));
  await expect(app.sendTask('refused')).rejects.toThrow(/memory/u);

  expect(await app.control.purge()).toBe(202);
  expect((await manager.getJob(ID)).status).toBe('cancelled');
  await expect(app.asyncResult('rest').get({ timeout: 5 })).rejects.toThrow('purged');
});

describe('a purge that dies after it has detached the messages', () => {
  const broker = new BrokerKeys();
  const leftovers = () => command('KEYS', 'celeriac:purg*');
  const isFinished = () => until('the end of the purge', async () => ((await leftovers()) as string[]).length === 0);
  const finishers = {
    'the next purge': () => manager.app.control.purge(),
    'a worker of the app': () => workerOf('shop', 'other'),
    'a worker of the queue': () => workerOf('other', 'celery'),
  };

  function workerOf(name: string, queue: string): Promise<void> {
    const settings = { brokerUrl: url, resultBackend: url, taskDefaultQueue: queue, celeriacLeaseSeconds: 1 };
    const app = autoClose(new Celeriac(name, settings));
    app.configure({ logger: keepingLogger() });
    return testWorker(app).start();
  }

  async function sendJobAndChain(): Promise<void> {
    const { app } = manager;
    await create();
    await chain(app.signature('first', { taskId: 'first' }), app.signature('next', { taskId: 'rest' })).applyAsync();
  }

  async function dieAt(matches: Matcher): Promise<void> {
    const proxy = await Proxy.start(url);
    const reached = proxy.hold('command', matches);
    const purging = appAt(proxy.url).control.purge();
    const held = await reached;
    // The purge stands still until the test is over.
    onCleanup(() => {
      held.pass();
      return purging;
    });
  }

  async function expectEnded(): Promise<void> {
    await isFinished();
    expect((await manager.getJob(ID)).status).toBe('cancelled');
    await expect(manager.app.asyncResult('rest').get({ timeout: 5 })).rejects.toThrow('purged');
  }

  test.each(Object.entries(finishers))('is finished by %s', async (_name, finish) => {
    await sendJobAndChain();
    await dieAt(calls(SEARCH_LIST));
    await finish();
    await expectEnded();
    await until('the history', async () => (await command('ZCARD', 'celeriac:history:purged')) === 2);
  });

  test('is finished in a paused queue', async () => {
    await sendJobAndChain();
    await manager.app.control.pauseQueue('celery', { timeout: 0.1 });
    await dieAt(calls(SEARCH_LIST));
    await manager.app.control.purge();
    await expectEnded();
  });

  test('is finished for messages that waited for a limit', async () => {
    await sendJobAndChain();
    for (const field of ['a', 'b']) {
      await command('HSET', broker.unacked, field, entryText((await command('RPOP', 'celery')) as string, 'celery'));
      for (const set of [broker.unackedIndex, broker.waiting('celery')])
        await command('ZADD', set, '9000000000', field);
    }
    await dieAt((words) => words.includes(keys.record(ID)));
    await manager.app.control.purge();
    await expectEnded();
  });

  test.each(Object.entries(finishers).slice(0, 2))(
    'leaves a full Redis to %s, which frees it',
    async (name, finish) => {
      await sendJobAndChain();
      const limit = (bytes: number) => command('CONFIG', 'SET', 'maxmemory', String(bytes));
      onCleanup(() => limit(0));
      await limit(1);
      await dieAt(calls(SEARCH_LIST));
      expect([name, await command('LLEN', 'celery')]).toEqual([name, 0]);
      await finish();
      await isFinished();
    },
  );

  test('does not fail the chain again of a job that it has failed, and that was resumed since', async () => {
    const worker = await work(pauseItself);
    const first = manager.app.signature('import', { args: ['a.csv'], taskId: ID });
    await chain(first, manager.app.signature('import', { taskId: 'rest' })).applyAsync();
    await isShelved();
    await worker.stop();
    const id = await manager.resumeJob(ID);
    await dieAt(calls(DELETE_DETACHED));
    await manager.resumeJob(id);
    await command('RENAME', 'celery', 'kept');
    await manager.app.control.purge();
    await isFinished();
    expect(await manager.app.asyncResult('rest').state()).toBe('PENDING');
  });
});

describe("a job's pythonLock", () => {
  const isLocked = async (): Promise<boolean> => (await command('EXISTS', LOCK)) === 1;
  const isReleased = () => until('the release', async () => !(await isLocked()));

  async function paused() {
    const worker = await work(pauseItself);
    await command('SET', LOCK, '1');
    await create();
    await isShelved();
    expect(await isLocked()).toBe(true);
    return worker;
  }

  describe('with a whole float as its key', () => {
    const lock = 'qo_import_file-7.0';
    const isGone = () => until('the release', async () => (await command('EXISTS', lock)) === 0);
    const stored = (id: string, field = 'message') => command('HGET', keys.record(id), field);

    async function pausedWith(options: object): Promise<void> {
      await command('SET', lock, '1');
      await manager.app.sendTask('import', { taskId: ID, args: [new WholeFloat(7)], ...options });
      await isShelved();
    }

    // Only zstd is decompressed asynchronously.
    test.each([
      ['resumeJob', undefined],
      ['restartJob', undefined],
      ['resumeJob', 'gzip'],
      ['restartJob', 'zstd'],
    ] as const)('is released after %s, with the compression %s', async (verb, compression) => {
      await work(async (task) => (task.request.id === ID ? pauseItself(task) : task.request.args));
      await pausedWith({ compression });
      const id = await manager[verb](ID);
      expect(await manager.app.asyncResult(id).get({ timeout: 30 })).toEqual([7]);
      expect(await stored(id)).toContain('"args": [7.0]');
      await isGone();
    });

    const options = new Map<string, unknown>([
      ['b', new WholeFloat(2)],
      ['1', 3],
    ]);
    test.each([
      ['no arguments', {}, undefined, '"args": [7.0, {"b": 2.0, "1": 3}]'],
      ['another second argument', { mode: new WholeFloat(5) }, 'zstd', '"kwargs": {"file": 7.0, "mode": 5.0'],
      ['an integer instead', { mode: 2 }, undefined, '"kwargs": {"file": 7.0, "mode": 2,'],
    ])('is released after a resume from Python with %s, and its retry', async (_what, given, compression, text) => {
      const app = appAt(url);
      const pythonLock = { library: 'celery-once', keys: ['file'] } as const;
      app.task('import', { bind: true, job: true, pythonLock }, async (task, file: number, mode: unknown) => {
        if (task.request.id === ID) await pauseItself(task);
        if (task.request.retries === 0) throw task.retry({ countdown: 0 });
        return [file, typeof mode];
      });
      await testWorker(app).start();
      await pausedWith({ args: [new WholeFloat(7), options] });
      const kwargs = { ...given, original_job_id: ID };
      const result = await manager.app.sendTask('import', { kwargs, ...(compression && { compression }) });
      expect(await result.get({ timeout: 30 })).toEqual([7, 'mode' in given ? 'number' : 'object']);
      expect(await stored(result.id)).toContain(text);
      expect(await stored(result.id, 'replacement')).toContain(text);
      await isGone();
    });

    test('is released by the job that Python has resumed without arguments', async () => {
      await work(async (task) => (task.request.id === ID ? pauseItself(task) : task.request.args));
      await pausedWith({});
      const result = await manager.app.sendTask('import', { kwargs: { original_job_id: ID } });
      expect(await result.get({ timeout: 30 })).toEqual([7]);
      await isGone();
    });
  });

  test('is released by the cancel of the paused job, without a worker, and only once', async () => {
    await (await paused()).stop();
    await manager.cancelJob(ID);
    expect(await isLocked()).toBe(false);
    await command('SET', LOCK, 'of a later call');
    await manager.cancelJob(ID);
    expect(await isLocked()).toBe(true);
  });

  test.each([
    ['manager', ['a.csv'], undefined, false],
    ['worker', ['a.csv'], undefined, false],
    ['manager', [7], '(7,)', false],
    ['manager', [7], '(7.0,)', true],
    ['manager', [7], '(hidden)', true],
  ])(
    'that a pause of 1.4.6 has not stored is left to the %s (%j sent as %s, stays: %s)',
    async (place, args, argsrepr, stays) => {
      const lock = `qo_import_file-${args[0]}`;
      const worker = await work(pauseItself);
      await command('SET', lock, '1');
      await manager.createJob('import', { jobId: ID, args, ...(argsrepr && { argsrepr }) });
      await isShelved();
      await command('HDEL', keys.record(ID), 'python_lock');
      if (place === 'manager') {
        await worker.stop();
        manager.app.task('import', { pythonLock: { library: 'celery-once' } }, (file: unknown) => file);
      }
      await manager.cancelJob(ID);
      if (place === 'worker') await until('the release', async () => (await command('EXISTS', lock)) === 0);
      expect(await command('EXISTS', lock)).toBe(Number(stays));
      await command('SET', lock, 'of a later call');
      await new Reconciler(await ports()).finishIdleCancel(ID);
      expect(await command('EXISTS', lock)).toBe(1);
    },
  );

  test('is released by a revoke of the paused job', async () => {
    await paused();
    await manager.app.control.revoke(ID, { terminate: true });
    await isReleased();
  });

  test('is released by the cancel of a job that is queued after a resume', async () => {
    await (await paused()).stop();
    await manager.cancelJob(await manager.resumeJob(ID));
    await work(pauseItself);
    await isReleased();
  });

  test('is released by the purge of a job that is queued after a resume', async () => {
    await (await paused()).stop();
    await manager.resumeJob(ID);
    await manager.app.control.purge();
    expect(await isLocked()).toBe(false);
  });

  test.each(['task', 'celeriac_python_tasks'])(
    'is released by the purge of a new job, if the app has it in its %s',
    async (place) => {
      const pythonLock = { library: 'celery-once', params: ['file'] } as const;
      const app = appAt(url, place === 'task' ? {} : { [place]: { import: { pythonLock } } });
      if (place === 'task') app.task('import', { pythonLock }, (_file: string) => undefined);
      await command('SET', LOCK, '1');
      await create();
      await app.control.purge();
      expect(await isLocked()).toBe(false);
    },
  );

  test('is released by a cancel that the job meets at a pause point', async () => {
    await work(async (task) => {
      await (await manager.parts()).store.cancel(ID);
      await task.pausePoint();
    });
    await command('SET', LOCK, '1');
    await create();
    await isReleased();
    expect((await manager.getJob(ID)).status).toBe('cancelled');
  });
});
