/** Tasks that wait for a limit or a busy worker, as `why`, other workers and later calls see them. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Celeriac } from '../../../../src/index.ts';
import { envelope } from '../../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;

beforeEach(() => {
  url = server.freshDb();
});

function open(celeriacRecoveryInterval = 600): Celeriac {
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, celeriacRecoveryInterval }));
  app.configure({ logger: keepingLogger() });
  return app;
}

/** Starts a worker that fetches nothing until the returned function is called. */
async function startBusyWorker(app: Celeriac): Promise<() => void> {
  const [started, end] = [Promise.withResolvers<null>(), Promise.withResolvers<null>()];
  const busy = app.task('busy', { acksLate: true }, () => {
    started.resolve(null);
    return end.promise;
  });
  await testWorker(app, { nodename: 'busy@h', concurrency: 1, prefetchMultiplier: 1 }).start();
  onCleanup(() => end.resolve(null));
  await busy.delay();
  await started.promise;
  return () => end.resolve(null);
}

const untilOneWaits = ({ broker }: Celeriac): Promise<void> =>
  until('a task to wait', async () => (await broker.command('ZCARD', 'celeriac:waiting:celery')) === 1);

test('why says that a limited task waits for a token of its rateLimit', async () => {
  const app = open();
  const rated = app.task('rated', { limits: { concurrency: 5 }, rateLimit: '1/h' }, () => 1);
  await testWorker(app).start();
  await (await rated.delay()).get({ timeout: 60 });
  const { id } = await rated.delay();
  await untilOneWaits(app);
  expect(await app.why(id, { timeout: 10 })).toMatchObject({
    place: 'limited',
    ahead: 0,
    waitsFor: { kind: 'limit', reason: 'token', name: 'rateLimit/rated' },
  });
});

test('a worker that started without limits runs a task that another worker has left in a wait list', async () => {
  const [limiting, plain, first] = [open(), open(0.2), Promise.withResolvers<null>()];
  plain.task('work', () => 'plain');
  const work = limiting.task('work', { limits: { concurrency: 1 } }, () => first.promise);
  const release = await startBusyWorker(plain);
  const leaving = testWorker(limiting, { nodename: 'limiting@h' });
  await leaving.start();
  await work.delay();
  const waiting = await work.delay();
  await untilOneWaits(limiting);
  const stopped = leaving.stop();
  first.resolve(null);
  await stopped;
  release();
  expect(await plain.asyncResult(waiting.id).get({ timeout: 60 })).toBe('plain');
});

test('why does not guess what holds back a message that names no task', async () => {
  const app = open();
  await startBusyWorker(app);
  await app.broker.command('LPUSH', 'celery', envelope({ headers: { id: 'nameless' } }));
  expect(await app.why('nameless', { timeout: 10 })).toMatchObject({
    place: 'queued',
    waitsFor: { kind: 'slot', isUnconfirmed: true },
  });
});

test.each([
  ['a worker is replaced', true],
  ['a process that runs no tasks is left there', false],
])('a debounced call in the inbox of %s', async (_, closesRecords) => {
  const app = open();
  const index = app.task('index', (note: string) => note);
  const release = await startBusyWorker(app);
  const [instance] = (await app.broker.command('ZRANGE', keys.members, 0, -1)) as [string];
  const inbox = keys.inbox(instance, 'celery');
  if (!closesRecords) await app.broker.command('HDEL', keys.member(instance), 'debounce');
  const first = await index.applyAsync({ args: ['first'], debounce: { key: 1, wait: 3600 } });
  await app.control.startWaiting(first.id, { queue: 'celery' });
  expect(await app.broker.command('RPOPLPUSH', 'celery', inbox)).toContain(first.id);
  const second = await index.applyAsync({ args: ['second'], debounce: { key: 1, wait: 0.001 } });
  expect([second.id === first.id, await app.broker.command('LLEN', inbox)]).toEqual([
    closesRecords,
    closesRecords ? 0 : 1,
  ]);
  release();
  expect(await second.get({ timeout: 60 })).toBe('second');
});
