import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { ListPoller } from '../../../../src/broker/fetching/list-poller.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

test('polling queue lists sends one Redis query at a time, and stops once it finds a message', async () => {
  const answers = [Promise.withResolvers<unknown>(), Promise.withResolvers<unknown>()];
  const asked: unknown[] = [];
  const command = (...words: unknown[]): Promise<unknown> => {
    asked.push(words);
    return (answers[asked.length - 1] as (typeof answers)[0]).promise;
  };
  const wait: PromiseWithResolvers<void> = Promise.withResolvers();
  const onFound = jest.fn(() => wait.resolve());
  const redis = { isReady: true, command } as unknown as RedisPort;
  const looking = new ListPoller({ redis, logger: keepingLogger(), onFound }).during(wait.promise, ['a', 'b']);
  await jest.advanceTimersByTimeAsync(1000);
  expect(asked).toEqual([['EXISTS', 'a', 'b']]);
  answers[0]?.resolve(0);
  await jest.advanceTimersByTimeAsync(200);
  expect([asked.length, onFound.mock.calls.length]).toEqual([2, 0]);
  answers[1]?.resolve(1);
  await looking;
  await jest.advanceTimersByTimeAsync(1000);
  expect([asked.length, onFound.mock.calls.length]).toEqual([2, 1]);
});
