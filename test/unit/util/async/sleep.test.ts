import { expect, test } from '@jest/globals';
import { getMaxListeners } from 'node:events';
import { sleep } from '../../../../src/util/async/sleep.ts';

test('many sleeps on one abort signal cause no listener leak warning', async () => {
  const ending = new AbortController();
  const waiting = Array.from({ length: 20 }, () => sleep(60_000, ending.signal));
  expect(getMaxListeners(ending.signal)).toBe(Infinity);
  ending.abort();
  await Promise.all(waiting);
});
