/** Workers that a program starts itself. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { Celeriac, JobManager, startWorker, type StartWorkerOptions } from '../../../src/index.ts';
import type { Settings } from '../../../src/config/config.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { freePort } from '../../support/redis.ts';

const server = useRedis();
let url: string;
let lines: string[];
let app: Celeriac;

beforeEach(() => {
  url = server.freshDb();
  lines = [];
});

function newApp(settings: Settings = {}): Celeriac {
  app = autoClose(new Celeriac('test', { broker_url: url, result_backend: url, ...settings }));
  app.configure({ logger: keepingLogger(lines) });
  app.task('tasks.add', (a: number, b: number) => a + b);
  return app;
}

test.each<[StartWorkerOptions, string]>([
  [{ concurrency: NaN }, 'startWorker: concurrency must be a whole number from 1, not NaN'],
  [{ concurrency: -1 }, 'startWorker: concurrency must be a whole number from 1, not -1'],
  [{ pool: 'forks' as 'prefork' }, 'startWorker: pool: there is no pool "forks"'],
  [{ queues: 'mails' as unknown as string[] }, 'startWorker: queues must be a list of names, not "mails"'],
  [{ queue: 'mails' } as StartWorkerOptions, 'startWorker: unknown option "queue"; did you mean "queues"?'],
  [4 as StartWorkerOptions, 'startWorker: the options must be an object, such as { concurrency: 10 }'],
])('startWorker rejects the options %p with an explanation', async (options, message) => {
  await expect(startWorker(newApp(), options)).rejects.toThrow(message);
});

test('startWorker rejects a queue name and handler in place of an app', async () => {
  newApp();
  const start = startWorker as unknown as (queue: string, handler: () => void) => Promise<unknown>;
  await expect(start('mails', () => undefined)).rejects.toThrow('startWorker: the first argument must be your app');
});

test.each([startWorker, startTestWorker])('await using stops the worker of %p', async (start) => {
  {
    await using worker = await start(newApp(), { hostname: 'used@here' });
    expect(await app.control.ping({ destination: [worker.nodename], timeout: 30 })).toHaveLength(1);
  }
  expect(await app.control.ping({ timeout: 0.2 })).toEqual([]);
});

test('await using closes a JobManager, and then its app', async () => {
  const closed: string[] = [];
  {
    await using shop = new Celeriac('shop', { brokerUrl: url, resultBackend: url });
    await using jobs = new JobManager(shop);
    for (const [name, each] of Object.entries({ shop, jobs }))
      jest.spyOn(each, 'close').mockImplementation(async () => void closed.push(name));
  }
  expect(closed).toEqual(['jobs', 'shop']);
});

test("the caller of a step catches the step's own error, although a release has failed too", async () => {
  const charge = newApp().task('charge', { bind: true }, (task) =>
    task
      .step('pay', async () => {
        await using _card = { [Symbol.asyncDispose]: () => Promise.reject(new Error('not closed')) };
        throw new RangeError('declined');
      })
      .catch((error: unknown) => (error as Error).stack),
  );
  await using _worker = await startTestWorker(app);
  expect(await (await charge.delay()).get({ timeout: 60 })).toMatch(/^RangeError: declined.*not closed$/su);
});

test.each([0, 0.5])('startWorker runs tasks with a concurrency of %p', async (concurrency) => {
  autoClose(await startWorker(newApp(), { concurrency }));
  expect(await (await app.sendTask('tasks.add', { args: [1, 2] })).get({ timeout: 60 })).toBe(3);
});

test('startWorker logs the same warnings about settings as `celeriac worker`', async () => {
  autoClose(await startWorker(newApp({ task_routes: { 'tasks.*': { queu: 'a' } } })));
  expect(lines.filter((line) => line.startsWith('WARNING task_routes'))).toEqual([
    expect.stringContaining('a route has no field "queu", did you mean "queue"?'),
  ]);
});

test('after startWorker fails, the app still reads results, and does not retry sends forever', async () => {
  const broker = `redis://127.0.0.1:${await freePort()}/0`;
  newApp({ broker_url: broker, broker_connection_retry: false, task_publish_retry: false });
  await expect(startWorker(app)).rejects.toThrow(/nothing listens there/u);
  expect(await app.asyncResult('none').state()).toBe('PENDING');
  await expect(app.sendTask('tasks.add', { args: [1, 2] })).rejects.toThrow(/nothing listens there/u);
});

test('a worker whose timezone is not that of its process warns once at the start', async () => {
  autoClose(await startWorker(newApp({ timezone: 'Europe/Berlin' })));
  expect(lines.filter((line) => line.includes('TZ='))).toEqual([
    expect.stringMatching(/^WARNING .*TZ=Europe\/Berlin$/u),
  ]);
});
