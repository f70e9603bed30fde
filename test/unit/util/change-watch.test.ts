import { expect, test } from '@jest/globals';
import { watchChanges } from '../../../src/util/values/change-watch.ts';

const make = () => ({ list: [1, Number.NaN] as unknown[], fields: { a: 1 } as Record<string, unknown> });

test.each<[string, (value: ReturnType<typeof make>) => unknown, boolean]>([
  ['reading', ({ list }) => [...list], false],
  ['an added item', ({ list }) => list.push(undefined), true],
  ['a removed item', ({ list }) => list.pop(), true],
  ['another value', ({ fields }) => (fields['a'] = 2), true],
  ['a removed key', ({ fields }) => delete fields['a'], true],
  ['a renamed key', ({ fields }) => delete fields['a'] && (fields['b'] = 1), true],
])('%s, in a value with a cycle', (_name, change, isChanged) => {
  const value = make();
  value.list.unshift(value);
  const hasChanged = watchChanges(value);
  change(value);
  expect([hasChanged(value), hasChanged(null)]).toEqual([isChanged, true]);
});
