/** An ordered message that ends between its take and its admission does not hold up the queue's other ordered tasks. */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac, type AsyncResult, type SendOptions } from '../../../../src/index.ts';
import { ADMIT } from '../../../../src/features/admission/limits/scripts.ts';
import type { Worker } from '../../../../src/app/worker.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { testWorker } from '../../../support/worker.ts';

const UNSORTED = 'celeriac:unsorted:celery';
const server = useRedis();
let proxy: Proxy;
let client: Celeriac;
let worker: Worker;

beforeEach(async () => {
  const url = server.freshDb();
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  // The periodic maintenance would delete the record too.
  const app = new Celeriac('test', { brokerUrl: proxy.url, resultBackend: url, celeriacRecoveryInterval: 3600 });
  app.configure({ logger: keepingLogger() });
  app.task('change', { limits: { concurrency: 1, by: 'doc', keepOrder: true } }, (doc: string) => doc);
  worker = testWorker(app);
  await worker.start();
  await (await change('first')).get({ timeout: 60 });
});

const change = (doc: string, more: SendOptions = {}): Promise<AsyncResult> =>
  client.sendTask('change', { args: [doc], ...more });

async function expectNoStall(): Promise<void> {
  expect(await client.broker.command('ZCARD', UNSORTED)).toBe(1);
  expect(await (await change('later')).get({ timeout: 60 })).toBe('later');
  expect(await client.broker.command('ZCARD', UNSORTED)).toBe(0);
}

test('a keepOrder message that a debounce deletes before its limit is checked does not block later tasks', async () => {
  const admitting = proxy.hold('command', calls(ADMIT));
  await change('replaced', { debounce: { key: 'k', wait: 0.001 } });
  const admission = await admitting;
  await change('newer', { debounce: { key: 'k', wait: 3600 } });
  admission.pass();
  await expectNoStall();
});

test('an expired keepOrder message does not block later tasks, even if deleting its ordering record fails', async () => {
  proxy.fail(([name, key]) => name?.toUpperCase() === 'ZREM' && key === UNSORTED);
  await expect((await change('expired', { expires: new Date(0) })).get({ timeout: 60 })).rejects.toThrow('expired');
  await expectNoStall();
});

test('a keepOrder message that is requeued and purged before its limit is checked does not block later tasks', async () => {
  const admitting = proxy.hold('command', calls(ADMIT));
  await change('purged');
  const admission = await admitting;
  // Simulate a recovery followed by a purge, which leaves the record without its message.
  const [instance] = (await client.broker.command('ZRANGE', 'celeriac:members', 0, 0)) as string[];
  await client.broker.command('DEL', 'unacked', 'unacked_index', `celeriac:held:${instance}`);
  admission.pass();
  await expectNoStall();
});
