import { expect, test } from '@jest/globals';
import { TransientSet } from '../../../../src/util/values/transient.ts';

test('a TransientSet keeps its entries and their order while it renews its table', () => {
  const set = new TransientSet<number>();
  for (let n = 0; n < 3000; n += 1) {
    set.add(n);
    if (n % 1000 !== 0) set.delete(n);
  }
  expect([...set]).toEqual([0, 1000, 2000]);
  expect([set.size, set.has(1000), set.has(1)]).toEqual([3, true, false]);
});
