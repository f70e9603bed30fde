import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { openLinks, type OpenLink } from '../../../src/redis/connection/open-links.ts';
import { ShutdownGuard } from '../../../src/worker/shutdown-guard.ts';

const TIMEOUT_MS = 5000;
const link = { skipBackoff: jest.fn() };
let isReady: boolean;
let ping: () => Promise<unknown>;
let guard: ShutdownGuard;

beforeEach(() => {
  jest.useFakeTimers();
  link.skipBackoff.mockClear();
  openLinks.add(link as unknown as OpenLink);
  isReady = false;
  ping = () => Promise.resolve('PONG');
  guard = new ShutdownGuard(
    {
      get isReady() {
        return isReady;
      },
      command: () => ping(),
    },
    TIMEOUT_MS,
    () => undefined,
  );
});
afterEach(() => {
  openLinks.delete(link as unknown as OpenLink);
  jest.useRealTimers();
});

/** Runs a step that waits for Redis, until the guard gives up on it. Returns a function that completes the step. */
async function abandonStep(): Promise<() => void> {
  let complete = (): void => undefined;
  const running = guard.run(new Promise<void>((resolve) => (complete = resolve)));
  await jest.advanceTimersByTimeAsync(TIMEOUT_MS);
  await running;
  return complete;
}

test('Redis connections are retried every second while the shutdown waits for Redis, and then back off as usual', async () => {
  await abandonStep();
  await jest.advanceTimersByTimeAsync(60_000);
  expect(link.skipBackoff).toHaveBeenCalledTimes(5);
  expect(guard.end()).toBe('away');
});

test('a shutdown that gave up on a step during a Redis outage waits for its later steps once Redis is back', async () => {
  const complete = await abandonStep();
  isReady = true;
  complete();
  const order: string[] = [];
  const step = new Promise((resolve) => setTimeout(resolve, 1000)).then(() => order.push('step'));
  const running = guard.run(step).then(() => order.push('guard'));
  await jest.advanceTimersByTimeAsync(1000);
  await running;
  expect(order).toEqual(['step', 'guard']);
  expect(guard.end()).toBe('done');
});

test('a shutdown is not reported as clean while a step that it stopped waiting for is still pending', async () => {
  await abandonStep();
  isReady = true;
  await guard.run(Promise.resolve());
  expect(guard.end()).toBe('away');
});

test.each([
  ['gives up on a Redis that answers no ping', Infinity, 'away'],
  ['waits for a slow Redis', TIMEOUT_MS - 500, 'done'],
])('a shutdown %s', async (_what, replyMs, end) => {
  const after = (ms: number): Promise<unknown> => new Promise((resolve) => ms < Infinity && setTimeout(resolve, ms));
  [isReady, ping] = [true, () => after(replyMs)];
  const ending = guard.run(after(20_000)).then(() => guard.end());
  await jest.advanceTimersByTimeAsync(20_000);
  expect(await ending).toBe(end);
});
