/** A task does not wait with its permit behind handlers that block the event loop, where the permits of a rate would collect. */
import { expect, test } from '@jest/globals';
import { useRedis } from '../../../support/fixture.ts';
import { openShop } from '../../../support/shop.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const BUSY = 90;

const block = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

test('the tasks of a rate start in their order, before the blocking tasks ahead of them have all run', async () => {
  const { app } = openShop(server.freshDb());
  const sent: number[] = [];
  const busy = app.task('busy', () => (sent.length < 3 && block(100), sent.length));
  const sms = app.task('sms', { limits: { rate: '5/s', strictRate: true } }, (n: number) => void sent.push(n));
  const calls = await Promise.all(Array.from({ length: BUSY }, () => busy.delay()));
  for (const n of [0, 1, 2]) await sms.delay(n);
  await testWorker(app, { concurrency: 100 }).start();
  const seen = await Promise.all(calls.map((call) => call.get({ timeout: 60 })));
  expect([sent, seen.at(-1)]).toEqual([[0, 1, 2], 3]);
});
