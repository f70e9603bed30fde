import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { resolveConfig } from '../../../../src/config/config.ts';
import type { EventDispatcher } from '../../../../src/events/dispatcher.ts';
import { Heart, type HeartOptions } from '../../../../src/worker/peers/heart.ts';
import { WorkerState } from '../../../../src/worker/request/state.ts';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

/** Starts a heart. Returns a list that collects the `freq` (seconds until the next) of each heartbeat. */
function beating(options: Partial<HeartOptions>): number[] {
  const sent: number[] = [];
  const events = {
    isEnabled: true,
    send: (type: string, { freq }: { freq: number }) => {
      if (type === 'worker-heartbeat') sent.push(freq);
    },
  } as unknown as EventDispatcher;
  const state = new WorkerState(resolveConfig({}));
  new Heart({ events, intervalSeconds: 2, state, beforeSending: () => undefined, ...options }).start(Date.now());
  return sent;
}

test('heartbeats slow down as peers increase, so that no worker receives more than 25 per second', () => {
  let others = 50;
  const sent = beating({ others: () => others });
  jest.advanceTimersByTime(10_000);
  expect(sent).toEqual([2, 2, 2, 2, 2]);
  others = 1000;
  jest.advanceTimersByTime(2000);
  expect(sent.slice(5)).toEqual([40]);
  jest.advanceTimersByTime(38_000);
  expect(sent.slice(6)).toEqual([]);
  others = 10;
  jest.advanceTimersByTime(4000);
  expect(sent.slice(6)).toEqual([2, 2]);
});

test('heartbeats use an explicitly configured interval', () => {
  const sent = beating({ intervalSeconds: 1 });
  jest.advanceTimersByTime(3000);
  expect(sent).toEqual([1, 1, 1]);
});

test('a heartbeat is sent immediately after the event loop was blocked', () => {
  jest.useFakeTimers({ doNotFake: ['performance'] });
  const clock = jest.spyOn(performance, 'now').mockReturnValue(0);
  const sent = beating({ others: () => 1000 });
  jest.advanceTimersByTime(4000);
  expect(sent).toEqual([]);
  clock.mockReturnValue(10_000);
  jest.advanceTimersByTime(2000);
  expect(sent).toEqual([40]);
  clock.mockRestore();
});
