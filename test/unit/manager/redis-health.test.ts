import { expect, test } from '@jest/globals';
import { RedisHealth } from '../../../src/manager/api/redis-health.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';

function pulseOf(ping: () => Promise<unknown>): RedisHealth {
  return new RedisHealth([{ isReady: false, command: ping } as unknown as RedisPort]);
}

test('an answer that lies there while this process works is an answer', async () => {
  const pulse = pulseOf(async () => {
    // Behind much else that has come.
    for (let turn = 0; turn < 20; turn += 1) await new Promise((resolve) => setImmediate(resolve));
  });
  const beats = pulse.isAvailable();
  for (const startedAt = performance.now(); performance.now() - startedAt < 1000;);
  expect(await beats).toBe(true);
});

test('no reply within a moment is told as that, also to whoever asks later', async () => {
  const pulse = pulseOf(() => new Promise(() => undefined));
  expect(await pulse.isAvailable()).toBe(false);
  const askedAt = performance.now();
  expect(await pulse.isAvailable()).toBe(false);
  expect(performance.now() - askedAt).toBeLessThan(500);
});
