/** Python's `order_id` and JavaScript's `orderId` name one argument, wherever an option or a call names it. */
import { describe, expect, test } from '@jest/globals';
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();

function newApp(): Celeriac {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger() });
  return app;
}

const call = async (app: Celeriac, kwargs: Record<string, unknown>): Promise<unknown> =>
  (await app.sendTask('order', { kwargs })).get({ timeout: 60 });

/** Sends three calls of the unique task, of which only the second is a duplicate. */
async function expectSecondSkipped(app: Celeriac, calls: readonly object[]): Promise<void> {
  const results = [];
  for (const options of calls) results.push(await app.sendTask('order', options));
  await testWorker(app).start();
  await Promise.allSettled(results.map((result) => result.get({ timeout: 60 })));
  expect(await Promise.all(results.map((result) => result.state()))).toEqual(['SUCCESS', 'REVOKED', 'SUCCESS']);
}

async function expectCachedPerOrder(app: Celeriac): Promise<void> {
  await testWorker(app).start();
  const results = [];
  for (const orderId of [7, 8, 7]) results.push(await call(app, { orderId }));
  expect(results).toEqual(['order 7, run 1', 'order 8, run 2', 'order 7, run 1']);
}

const LOCKS = [
  ['celery-once', 'qo_order_order_id-7'],
  ['celery-singleton', `SINGLETONLOCK_${createHash('md5').update('order[]{"order_id": 7}').digest('hex')}`],
] as const;

async function expectReleased(app: Celeriac, lock: string): Promise<void> {
  await app.broker.command('SET', lock, '1');
  await testWorker(app).start();
  expect(await call(app, { order_id: 7 })).toBe(7);
  expect(await app.broker.command('EXISTS', lock)).toBe(0);
}

describe.each(['order_id', 'orderId'])('%s names the parameter orderId', (name) => {
  test("in an errback's signature", async () => {
    const app = newApp();
    const undone: unknown[] = [];
    const undo = app.task('undo', (taskId: string, orderId: number) => undone.push([taskId, orderId]));
    app.task('order', () => Promise.reject(new Error('declined')));
    await testWorker(app).start();
    const { id } = await app.sendTask('order', { linkError: undo.signature({ kwargs: { [name]: 7 } }) });
    await until('the errback has run', () => undone.length > 0);
    expect(undone).toEqual([[id, 7]]);
  });

  test('in a cache key', async () => {
    const app = newApp();
    let runs = 0;
    app.task('order', { cache: { key: `{${name}}` } }, (orderId: number) => `order ${orderId}, run ${++runs}`);
    await expectCachedPerOrder(app);
  });

  test.each([
    ['lists', z.object({ orderId: z.number() })],
    ['does not list', z.object({ orderId: z.number() }).and(z.object({}))],
  ])('in the cache key of a schema that %s its keys', async (_kind, args) => {
    const app = newApp();
    let runs = 0;
    app.task(
      'order',
      { args, params: ['orderId'], cache: { key: `{${name}}` } },
      ({ orderId }) => `order ${orderId}, run ${++runs}`,
    );
    await expectCachedPerOrder(app);
  });

  test.each([0, 'order_id', 'orderId'])('in a call of a task that is unique by %s', async (by) => {
    const app = newApp();
    app.task('order', { unique: { by } }, (orderId: number) => orderId);
    await expectSecondSkipped(app, [{ args: [7] }, { kwargs: { [name]: 7 } }, { kwargs: { [name]: 8 } }]);
  });

  test.each(LOCKS)('in the keys of a lock of %s', async (library, lock) => {
    const app = newApp();
    app.task('order', { pythonLock: { library, keys: [name] } }, (orderId: number) => orderId);
    await expectReleased(app, lock);
  });

  test.each(LOCKS)('in a retry under a lock of %s', async (library, lock) => {
    const app = newApp();
    app.task('order', { bind: true, pythonLock: { library, keys: ['order_id'] } }, (task, orderId: number) => {
      if (task.request.retries === 0) throw task.retry({ kwargs: { [name]: orderId }, countdown: 0 });
      return orderId;
    });
    await expectReleased(app, lock);
  });
});

test.each(['order_id', '**rest'])(
  'a key by position ignores an order_id that goes to the parameter %s',
  async (other) => {
    const app = newApp();
    app.task('order', { unique: { by: 0 }, params: ['orderId', other] }, (_first, _second) => null);
    const calls = [7, 7, 8].map((orderId) => ({ args: [orderId], kwargs: { order_id: 1 } }));
    await expectSecondSkipped(app, calls);
  },
);

test('the key 0.order_id is a path into the object that holds the arguments of a schema', async () => {
  const app = newApp();
  app.task('order', { args: z.object({ orderId: z.number() }), unique: { by: '0.order_id' } }, () => null);
  const calls = [7, 7, 8].map((orderId) => ({ args: [{ order_id: orderId }] }));
  await expectSecondSkipped(app, calls);
});

test.each([
  ['position', { args: ['page 2', 'import 9'] }],
  ['keyword', { kwargs: { resumeFrom: 'page 2', originalJobId: 'import 9' } }],
])("Python's resume keeps a program's own resumeFrom and originalJobId, given by %s", async (_form, given) => {
  const app = newApp();
  const jobs = autoClose(new JobManager(app));
  app.task('import', { bind: true, job: true }, async (task, resumeFrom = null, originalJobId = null) => {
    if (task.request.id === 'first') {
      await jobs.pauseJob('first');
      await until('the job pauses', () => task.pausePoint({ next: 6 }));
    }
    return [resumeFrom, originalJobId];
  });
  await testWorker(app).start();
  const first = await app.sendTask('import', { ...given, taskId: 'first' });
  await until('the job is paused', async () => (await first.state()) === 'PAUSED');
  const resumed = await app.sendTask('import', { kwargs: { resume_from: { next: 6 }, original_job_id: 'first' } });
  expect(await resumed.get({ timeout: 60 })).toEqual(['page 2', 'import 9']);
});

test('the key 0.tenant_id also finds a field other than the first', async () => {
  const app = newApp();
  const args = z.object({ orderId: z.number(), tenantId: z.number() });
  app.task('order', { args, unique: { by: '0.tenant_id' } }, () => null);
  await expectSecondSkipped(
    app,
    [7, 7, 8].map((tenant, order) => ({ args: [{ order_id: order, tenant_id: tenant }] })),
  );
});

describe.each(LOCKS)('a lock of %s on all arguments is released', (library, lock) => {
  test.each(['retry', 'resume', 'retry and resume'])('after a %s', async (events) => {
    const { app, jobs, reaches, start } = openShop(server.freshDb());
    const left = events.split(' and ');
    app.task('order', { bind: true, job: true, pythonLock: { library } }, async (task, orderId: number) => {
      const event = left.shift();
      if (event === 'retry') throw task.retry({ kwargs: { orderId }, countdown: 0 });
      if (event === 'resume') await jobs.pauseJob(task.request.id);
      await task.pausePoint({ next: 1 });
    });
    await app.broker.command('SET', lock, '1');
    await start();
    const sent = await app.sendTask('order', { kwargs: { order_id: 7 } });
    if ((await reaches(sent.id, 'paused', 'completed')) === 'paused') await jobs.resumeJob(sent.id);
    await sent.get({ timeout: 60 });
    expect(await app.broker.command('EXISTS', lock)).toBe(0);
  });
});
