/** A late-ack message is acknowledged as soon as its successor is in Redis, so a crash in a hook cannot repeat it. */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac, signals } from '../../../src/index.ts';
import { onCleanup } from '../../support/cleanup.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
const late = { bind: true, acksLate: true, limits: { concurrency: 1, keepOrder: true } } as const;
let app: Celeriac;
let backend: Proxy;

beforeEach(async () => {
  const url = server.freshDb();
  backend = await Proxy.start(url);
  app = autoClose(new Celeriac('test', { brokerUrl: url, resultBackend: backend.url }));
  app.configure({ logger: keepingLogger() });
});

/** The next message goes to a queue that no worker consumes, so only the first one can be in `unacked`. */
const messages = async (): Promise<{ held: unknown; next: unknown }> => ({
  held: await app.broker.command('HLEN', 'unacked'),
  next: await app.broker.command('LLEN', 'next'),
});

test.each([
  ['returns', 'RETRY'],
  ['throws', 'FAILURE'],
])('a retry is acknowledged before an onRetry that %s', async (ending, state) => {
  const seen: unknown[] = [];
  const onRetry = async (): Promise<void> => {
    seen.push(await messages());
    if (ending === 'throws') throw new Error('a broken hook');
  };
  const retries = app.task('retries', { ...late, onRetry }, (task) => {
    throw task.retry({ countdown: 0, queue: 'next' });
  });
  const worker = testWorker(app);
  await worker.start();
  const result = await retries.delay();
  await until('the hook to run', () => seen.length > 0);
  await worker.stop();
  expect([...seen, await messages()]).toEqual([
    { held: 0, next: 1 },
    { held: 0, next: 1 },
  ]);
  expect(await result.state()).toBe(state);
});

test('a retry is acknowledged while the result backend has not yet stored RETRY', async () => {
  const retries = app.task('retries', late, (task) => {
    throw task.retry({ countdown: 0, queue: 'next' });
  });
  await testWorker(app).start();
  const storing = backend.hold('command', (text) => String(text).includes('"RETRY"'));
  await retries.delay();
  const held = await storing;
  onCleanup(() => held.pass());
  await until('the ack', async () => (await messages()).held === 0);
  expect(await messages()).toEqual({ held: 0, next: 1 });
});

test('a replaced task is acknowledged before the receivers of taskPostrun', async () => {
  const seen: unknown[] = [];
  const receiver = async (): Promise<void> => void seen.push(await messages());
  signals.taskPostrun.connect(receiver);
  onCleanup(() => void signals.taskPostrun.disconnect(receiver));
  const replaces = app.task('replaces', late, (task) => task.replace(app.signature('other', { queue: 'next' })));
  await testWorker(app).start();
  await replaces.delay();
  await until('the receiver to run', () => seen.length > 0);
  expect(seen).toEqual([{ held: 0, next: 1 }]);
});
