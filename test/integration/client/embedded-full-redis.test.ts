/** A program that hosts a worker, on a full Redis. Only the sends of the worker and its tasks may pass the limit. */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac, chain, chord, group } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const ELSEWHERE = { queue: 'other' };
let redis: RedisPort;
let proxy: Proxy;
let app: Celeriac;

beforeEach(async () => {
  const { url } = await startServer();
  redis = testPort(url);
  proxy = await Proxy.start(url);
  app = autoClose(new Celeriac('shop', { brokerUrl: proxy.url, resultBackend: proxy.url, taskPublishRetry: false }));
  app.configure({ logger: keepingLogger() });
  app.task('unique', { unique: { by: '0' } }, (key: string) => key);
});

const fill = (): Promise<unknown> => redis.command('CONFIG', 'SET', 'maxmemory', 1);
const sentElsewhere = (): Promise<unknown> => redis.command('LLEN', 'other');
const sendEachKind = (key: string): Promise<unknown>[] => [
  app.sendTask('plain', ELSEWHERE),
  app.sendTask('unique', { args: [key], ...ELSEWHERE }),
  app.sendTask('plain', { debounce: { key, wait: 60 }, ...ELSEWHERE }),
];
const outcomesOf = async (sends: Promise<unknown>[]): Promise<string[]> =>
  (await Promise.allSettled(sends)).map((each) => (each.status === 'fulfilled' ? 'sent' : String(each.reason)));
const REFUSED = expect.stringContaining('OOM');

test("the program's sends are refused, while those that a task makes at the same moment pass", async () => {
  const [started, gate] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
  const task = app.task('sends', async () => {
    started.resolve(undefined);
    await gate.promise;
    return outcomesOf(sendEachKind('task'));
  });
  await testWorker(app).start();
  const result = await task.delay();
  await started.promise;
  await fill();
  gate.resolve(undefined);
  expect(await outcomesOf(sendEachKind('program'))).toEqual([REFUSED, REFUSED, REFUSED]);
  expect(await result.get({ timeout: 60 })).toEqual(['sent', 'sent', 'sent']);
  expect(await sentElsewhere()).toBe(2);
});

test("the program's workflows are refused, and so are the sends of a task that the program calls itself", async () => {
  const task = app.task('sends', () => app.sendTask('plain', ELSEWHERE).then(() => 'sent'));
  await testWorker(app).start();
  await fill();
  const step = (): ReturnType<typeof app.signature> => app.signature('plain', ELSEWHERE);
  const sends = [chain(step(), step()), group([step(), step()]), chord([step(), step()], step())].map((each) =>
    each.applyAsync(),
  );
  const calls = [task.apply().then((result) => result.get())];
  expect(await outcomesOf([...sends, ...calls])).toEqual([REFUSED, REFUSED, REFUSED, REFUSED]);
  expect(await sentElsewhere()).toBe(0);
});

test("a batch handler, an eager call within a task, and the errback of a revoked task's chord can still send", async () => {
  const send = (): Promise<unknown> => app.sendTask('plain', ELSEWHERE).then(() => null);
  const inner = app.task('inner', send);
  await app.task('outer', () => inner.apply().then((result) => result.get())).delay();
  await app.batch('batch', { size: 1, wait: 0.01 }, () => () => send()).delay(1);
  const body = app.signature('plain', ELSEWHERE);
  body.linkError(app.signature('errback', ELSEWHERE));
  await chord([app.signature('inner', { expires: new Date(0) })], body).applyAsync();
  await fill();
  await testWorker(app).start();
  await until('all three to be sent', async () => (await sentElsewhere()) === 3);
  expect(await redis.command('LLEN', 'celery')).toBe(0);
});

test("the program's send still waits through a lost connection", async () => {
  await testWorker(app).start();
  await app.sendTask('plain', ELSEWHERE);
  proxy.refuse(true);
  const sending = app.sendTask('plain', ELSEWHERE);
  let attempts = 0;
  app.broker.on('retrying', () => (attempts += 1));
  await until('two attempts to fail', () => attempts >= 2);
  proxy.refuse(false);
  await sending;
  expect(await sentElsewhere()).toBe(2);
});
