/** A rate spaces the starts of tasks, also if they have waited in a busy worker with their permits. */
import { expect, jest, test } from '@jest/globals';
import { Permits } from '../../../../src/features/admission/limits/permits.ts';
import { onCleanup } from '../../../support/cleanup.ts';
import { useRedis } from '../../../support/fixture.ts';
import { openShop, resultOf } from '../../../support/shop.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const CALLS = [...Array(9).keys()];
const INTERVAL_MS = 200;

const block = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

/** Returns the shortest time in which three tasks have started. */
const shortestSpan = (times: number[]): number => Math.min(...times.slice(2).map((at, i) => at - (times[i] as number)));

async function startWorkers(count: number, options: object) {
  const url = server.freshDb();
  const [times, order]: [number[], number[]] = [[], []];
  const apps = Array.from({ length: count }, () => openShop(url).app);
  for (const [i, app] of apps.entries()) {
    app.task('busy', () => block(20));
    app.task('sms', options, (n: number) => void (times.push(performance.now()), order.push(n)));
    await testWorker(app, { concurrency: 100, nodename: `w${i}@test` }).start();
  }
  const { app } = openShop(url);
  const sendBusy = () => Array.from({ length: 90 }, () => resultOf(app.sendTask('busy')));
  const sendLimited = (calls = CALLS) => calls.map((n) => resultOf(app.sendTask('sms', { args: [n] })));
  return { times, order, sendBusy, sendLimited };
}

test.each<[string, number, object]>([
  ['a rate', 1, { limits: { rate: '5/s' } }],
  ['a strict rate and keepOrder', 1, { limits: { rate: '5/s', strictRate: true, concurrency: 9, keepOrder: true } }],
  ['a strict rate, acksLate and three workers', 3, { acksLate: true, limits: { rate: '5/s', strictRate: true } }],
])('with %s, tasks that wait behind blocking handlers do not start together', async (_what, workers, options) => {
  const { times, order, sendBusy, sendLimited } = await startWorkers(workers, options);
  await Promise.all([...sendLimited(), ...sendBusy()]);
  expect(shortestSpan(times)).toBeGreaterThan(INTERVAL_MS);
  expect(workers === 1 ? order : order.toSorted()).toEqual(CALLS);
});

test('a worker whose event loop is always late starts every task', async () => {
  const { times, sendLimited } = await startWorkers(1, { limits: { rate: '5/s', strictRate: true } });
  const blocking = setInterval(() => block(50), 1);
  onCleanup(() => clearInterval(blocking));
  await Promise.all(sendLimited());
  expect(shortestSpan(times)).toBeGreaterThan(INTERVAL_MS);
});

test('a task with a fresh permit makes no further call to Redis', async () => {
  const { sendLimited } = await startWorkers(1, { limits: { rate: '50/s', strictRate: true } });
  const postpone = jest.spyOn(Permits.prototype, 'postpone');
  // No permit ages while the clock stands still, however slow the machine is.
  const now = jest.spyOn(Date, 'now').mockReturnValue(Date.now());
  onCleanup(() => void [now, postpone].map((spy) => spy.mockRestore()));
  await sendLimited([0])[0];
  expect(postpone).not.toHaveBeenCalled();
});
