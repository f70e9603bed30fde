/** `startTestWorker` on a real Redis, and the parts of the task API that need a running worker. */
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { join } from 'node:path';
import { Places } from '../../../src/broker/places/places.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { Celeriac, defineResource, JobManager, TaskError, type TaskContext } from '../../../src/index.ts';
import { startTestWorker, type TestWorker, type TestWorkerOptions } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let redis: RedisPort;
const lines: string[] = [];

beforeEach(() => {
  // Registered first, so that it runs after the worker has stopped. Stopping must not log a critical error either.
  onCleanup(() => expect(lines.splice(0).filter((line) => line.startsWith('CRITICAL'))).toEqual([]));
});

function newApp(settings: object = {}): Celeriac {
  const url = server.freshDb();
  redis = testPort(url);
  const app = autoClose(new Celeriac('test', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger(lines) });
  return app;
}

async function start(app: Celeriac, options: TestWorkerOptions = {}): Promise<TestWorker> {
  return autoClose(await startTestWorker(app, options));
}

describe('under fake timers', () => {
  afterEach(() => void jest.useRealTimers());

  test.each([
    ['async', {}],
    ['async', { advanceTimers: true }],
    ['solo', {}],
  ] as const)('the %s pool is refused with %j, before anything is configured or opened', async (pool, config) => {
    const app = newApp();
    const configure = jest.spyOn(app, 'configure');
    jest.useFakeTimers(config);
    await expect(startTestWorker(app, { pool, redisUrl: server.freshDb() })).rejects.toMatchObject({
      code: 'CELERIAC_ILLEGAL_STATE',
      message: expect.stringMatching(/fake timers.*doNotFake.*runTask/u),
    });
    expect(configure).not.toHaveBeenCalled();
  });

  test.each(['threads', 'prefork'] as const)('the %s pool is not refused for a fake performance', async (pool) => {
    const app = newApp();
    jest.useFakeTimers({ advanceTimers: true });
    // It gets as far as the pool, which lacks the option `module`.
    await expect(startTestWorker(app, { pool })).rejects.toMatchObject({ code: 'CELERIAC_CONFIG' });
  });

  test('a worker runs tasks if the timers advance and performance is real', async () => {
    const app = newApp();
    const add = app.task('add', (a: number, b: number) => a + b);
    jest.useFakeTimers({ advanceTimers: true, doNotFake: ['performance'] });
    const { stop } = await start(app);
    expect(await (await add.applyAsync({ args: [2, 2], countdown: 0.1 })).get()).toBe(4);
    await stop();
  });
});

describe('a worker in the test process', () => {
  test('idle() waits for all tasks and their children, and a new worker can start after stop()', async () => {
    const app = newApp();
    const done: number[] = [];
    const step = app.task('step', async (n: number): Promise<void> => {
      await sleep(5);
      if (n > 0) await step.delay(n - 1);
      done.push(n);
    });
    const { idle, stop } = await start(app, { concurrency: 2 });
    for (let n = 0; n < 20; n += 1) await step.delay(2);
    await idle();
    expect(done.length).toBe(60);
    await stop();
    await stop();
    const again = await start(app);
    await step.delay(0);
    await again.idle();
    expect(done.length).toBe(61);
  });

  test("idle() waits for the child of a task that finishes while Redis' count of the messages is on its way", async () => {
    const app = newApp();
    let hasChildRun = false;
    const gate = Promise.withResolvers<undefined>();
    const child = app.task('child', () => void (hasChildRun = true));
    const parent = app.task('parent', async () => {
      await gate.promise;
      await child.applyAsync({ countdown: 0.3 });
    });
    const { idle, worker } = await start(app);
    await parent.delay();
    await until('the parent to start', () => worker.state.active.size === 1);
    const delayed = jest.spyOn(Places.prototype, 'countAll');
    onCleanup(() => delayed.mockRestore());
    delayed.mockImplementationOnce(async function (this: Places, queues) {
      const counts = await this.countAll(queues);
      gate.resolve(undefined);
      await until('the parent to finish', () => worker.state.active.size === 0);
      return counts;
    });
    await idle({ scheduled: true });
    expect(hasChildRun).toBe(true);
  });

  test('idle() waits for a job whose value or child has come, but not for its later sleep', async () => {
    const app = newApp();
    const jobs = autoClose(new JobManager(app));
    const gate = Promise.withResolvers<undefined>();
    const pay = app.task('pay', () => gate.promise);
    app.task('refund', { bind: true, job: true }, async (task) => {
      await task.waitFor('approval');
      await task.call('pay', pay.s());
      await task.sleep('survey', 7 * 86_400);
    });
    const { idle } = await start(app);
    const id = await jobs.createJob('refund');
    const awaited = async () => (await jobs.getJob(id)).waiting?.steps[0]?.name;
    await idle();
    expect(await awaited()).toBe('approval');
    await jobs.sendToJob(id, 'approval', true);
    const idling = idle();
    await until('the call', async () => (await awaited()) === 'pay');
    gate.resolve(undefined);
    await idling;
    expect(await awaited()).toBe('survey');
  });

  test('idle() waits for ETA tasks only with scheduled: true, and its timeout error names the running task', async () => {
    const app = newApp();
    let ran = 0;
    const later = app.task('later', () => void (ran += 1));
    const [begun, gate] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
    const slow = app.task('slow', async () => {
      begun.resolve(undefined);
      await gate.promise;
    });
    const { idle } = await start(app);
    await later.applyAsync({ countdown: 0.3 });
    await idle({ scheduled: true });
    expect(ran).toBe(1);
    await later.applyAsync({ countdown: 3600 });
    await idle();
    expect(ran).toBe(1);
    const { id } = await slow.delay();
    await begun.promise;
    onCleanup(() => gate.resolve(undefined));
    await expect(idle({ timeout: 0.05 })).rejects.toThrow(`slow[${id}]`);
    gate.resolve(undefined);
    await idle();
  });

  test("redisUrl overrides the app's broker and result backend", async () => {
    const app = new Celeriac('elsewhere', {
      brokerUrl: 'redis://127.0.0.1:1/0',
      resultBackend: 'redis://127.0.0.1:1/0',
    });
    const add = app.task('add', (x: number, y: number) => x + y);
    await start(app, { redisUrl: server.freshDb() });
    expect(await (await add.delay(1, 2)).get({ timeout: 60 })).toBe(3);
  });
});

describe('task resources', () => {
  test('a resource is committed before the result is visible, and rolled back on a failure or retry', async () => {
    const app = newApp();
    const log: string[] = [];
    const database = defineResource({
      open: () => 'db',
      commit: async () => {
        await sleep(20);
        log.push('commit');
      },
      rollback: (_db, error) => log.push(`rollback ${(error as Error).message}`),
      close: () => log.push('close'),
    });
    const write = app.task('write', { bind: true }, async (task: TaskContext, how: string) => {
      await task.resource(database);
      if (how === 'fail') throw new Error('no');
      if (how === 'retry' && task.request.retries === 0) throw task.retry({ countdown: 0 });
      return how;
    });
    await start(app);
    await (await write.delay('ok')).get({ timeout: 60 });
    expect(log.splice(0)).toEqual(['commit', 'close']);
    await expect((await write.delay('fail')).get({ timeout: 60 })).rejects.toThrow(TaskError);
    expect(log.splice(0)).toEqual(['rollback no', 'close']);
    await (await write.delay('retry')).get({ timeout: 60 });
    expect(log.splice(0)).toEqual(['rollback Retry in 0s', 'close', 'commit', 'close']);
  });

  test("a task fails if its resource's commit throws", async () => {
    const app = newApp();
    const broken = defineResource({
      open: () => 1,
      commit: () => {
        throw new RangeError('disk full');
      },
    });
    const task = app.task('t', { bind: true }, async (self) => self.resource(broken));
    await start(app);
    await expect((await task.delay()).get({ timeout: 60 })).rejects.toMatchObject({ excMessage: ['disk full'] });
  });

  test('a resource is rolled back once at the hard time limit', async () => {
    const app = newApp();
    const log: string[] = [];
    const lock = defineResource({
      open: () => 1,
      commit: () => log.push('commit'),
      rollback: () => log.push('rollback'),
    });
    let [mayReturn, hasReturned] = [false, false];
    const task = app.task('t', { bind: true, timeLimit: 0.2, softTimeLimit: 0.1 }, async (self) => {
      await self.resource(lock);
      await until('the test to release the handler', () => mayReturn);
      hasReturned = true;
    });
    await start(app);
    await expect((await task.delay()).get({ timeout: 60 })).rejects.toMatchObject({ excType: 'TimeLimitExceeded' });
    expect(log).toEqual(['rollback']);
    mayReturn = true;
    await until('the handler to return', () => hasReturned);
    expect(log).toEqual(['rollback']);
  });
});

describe('hooks', () => {
  test("the solo pool starts the next task only after the previous task's hooks have finished", async () => {
    const app = newApp();
    const log: string[] = [];
    const options = {
      onSuccess: async (): Promise<void> => {
        log.push('hook');
        await sleep(30);
        log.push('hooked');
      },
    };
    const task = app.task('t', options, () => void log.push('run'));
    const { idle } = await start(app, { pool: 'solo' });
    await task.delay();
    await task.delay();
    await idle();
    expect(log).toEqual(['run', 'hook', 'hooked', 'run', 'hook', 'hooked']);
  });

  test('a hook that throws is logged, the task still succeeds, and the worker keeps running', async () => {
    const app = newApp();
    const bad = (): never => {
      throw new RangeError('bad hook');
    };
    const task = app.task('t', { onSuccess: bad, onFailure: bad, acksLate: true }, () => 1);
    const add = app.task('add', (x: number, y: number) => x + y);
    const { idle } = await start(app);
    const result = await task.delay();
    await idle();
    expect(await result.state()).toBe('SUCCESS');
    expect(lines.filter((line) => line.startsWith('ERROR'))).toEqual([
      expect.stringMatching(/^ERROR Task t\[.*\] onSuccess handler raised: RangeError\('bad hook'\)/),
    ]);
    expect(await redis.command('HLEN', 'unacked')).toBe(0);
    expect(await (await add.delay(1, 1)).get({ timeout: 60 })).toBe(2);
  });
});

describe('task.checkpoint', () => {
  test('a checkpoint is stored in the result backend for one day, and a retry can load it', async () => {
    const app = newApp();
    const gate = Promise.withResolvers<undefined>();
    const task = app.task('t', { bind: true }, async (self) => {
      if (self.request.retries > 0) await gate.promise;
      const saved = await self.checkpoint.load<{ at: number }>();
      if (saved !== null) {
        await self.checkpoint.clear();
        return saved.at;
      }
      await self.checkpoint.save({ at: 41 });
      throw self.retry({ countdown: 0.2 });
    });
    await start(app);
    const result = await task.delay();
    onCleanup(() => gate.resolve(undefined));
    const key = `checkpoint:${result.id}`;
    await until('the first run to save', async () => (await redis.command('EXISTS', key)) === 1);
    expect(JSON.parse((await redis.command('GET', key)) as string)).toMatchObject({
      task_name: 't',
      data: { at: 41 },
    });
    const ttl = (await redis.command('TTL', key)) as number;
    expect(ttl).toBeGreaterThan(86_000);
    // A day after the retry's ETA, rounded up.
    expect(ttl).toBeLessThanOrEqual(86_401);
    gate.resolve(undefined);
    expect(await result.get({ timeout: 60 })).toBe(41);
    expect(await redis.command('EXISTS', key)).toBe(0);
  });

  test('saving a checkpoint without a result backend fails with an explanation', async () => {
    const app = newApp({ resultBackend: null });
    const task = app.task('t', { bind: true }, async (self) => self.checkpoint.save(1));
    const { idle } = await start(app);
    await task.delay();
    await idle();
    expect(lines.join('\n')).toContain('checkpoints are kept in the result backend, and none is configured');
  });
});

describe('eager results', () => {
  test('task_store_eager_result stores the states and results of eager tasks in the backend', async () => {
    const app = newApp({ taskAlwaysEager: true, taskStoreEagerResult: true });
    const task = app.task('t', { bind: true }, async (self: TaskContext, fail: boolean) => {
      if (fail) throw new TypeError('no');
      await self.updateState({ state: 'CUSTOM', meta: 1 });
      return (await app.asyncResult(self.request.id).meta()).status;
    });
    const { id } = await task.delay(false);
    expect(await app.asyncResult(id).get({ timeout: 60 })).toBe('CUSTOM');
    const failed = await task.delay(true);
    expect(await app.asyncResult(failed.id).state()).toBe('FAILURE');
  });
});

test('modules of include, imports and autodiscoverTasks are loaded before the worker starts', async () => {
  const folder = join(import.meta.dirname, '..', '..', 'fixtures', 'discovered');
  const app = newApp({ include: [join(folder, 'included.mjs')], imports: [join(folder, 'imported.cjs')] });
  app.autodiscoverTasks(['../../fixtures/discovered/tasks'], { from: import.meta.url });
  Reflect.set(globalThis, 'appUnderDiscovery', app);
  await start(app);
  expect(app.registry.names()).toEqual(['discovered.deep', 'discovered.mails', 'imported', 'included']);
  expect(await (await app.sendTask('discovered.deep')).get({ timeout: 60 })).toBe('deep');
  app.autodiscoverTasks(['./no-such-folder']);
  await expect(app.loadTasks()).rejects.toThrow(/no-such-folder: there is no such module/);
});
