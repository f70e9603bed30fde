import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { BoundQueues } from '../../../src/manager/api/bound-queues.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';

test.each([
  [1, 10],
  [200, 200],
])('with %i pages of keys, ten requests for the queues send %i SCAN commands', async (pages, expected) => {
  let scans = 0;
  const redis = { command: async () => [String((scans += 1) % pages), []], pipeline: async () => [] };
  const bound = new BoundQueues(redis as unknown as RedisPort, new Celeriac('client').config);
  expect(bound.isOverBudget).toBe(false);
  for (let request = 0; request < 10; request += 1) await bound.freshNames();
  expect(scans).toBe(expected);
  expect(bound.isOverBudget).toBe(pages > 1);
});
