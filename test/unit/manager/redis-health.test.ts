import { expect, test } from '@jest/globals';
import { RedisHealth } from '../../../src/manager/api/redis-health.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';

function pulseOf(ping: () => Promise<unknown>): RedisHealth {
  return new RedisHealth([{ isReady: false, on: () => undefined, command: ping } as unknown as RedisPort]);
}

test('Redis counts as available if its reply is delayed only by a busy event loop', async () => {
  const pulse = pulseOf(async () => {
    // The reply is queued behind other events.
    for (let turn = 0; turn < 20; turn += 1) await new Promise((resolve) => setImmediate(resolve));
  });
  const beats = pulse.isAvailable();
  for (const startedAt = performance.now(); performance.now() - startedAt < 1000;);
  expect(await beats).toBe(true);
});

test('Redis counts as unavailable if it does not reply quickly, and later checks fail fast', async () => {
  const pulse = pulseOf(() => new Promise(() => undefined));
  expect(await pulse.isAvailable()).toBe(false);
  const nextTurn = new Promise((resolve) => setImmediate(resolve, 'still waits'));
  expect(await Promise.race([pulse.isAvailable(), nextTurn])).toBe(false);
});
