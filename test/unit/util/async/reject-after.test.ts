import { expect, test } from '@jest/globals';
import { rejectAfter } from '../../../../src/util/async/with-timeout.ts';

test('a broadcast that never ends fails after its timeout, and one that ends in time has its replies', async () => {
  await expect(rejectAfter(5, new Promise(() => undefined))).rejects.toThrow('no reply within 0.005 s');
  expect(await rejectAfter(60_000, Promise.resolve(['pong']))).toEqual(['pong']);
});
