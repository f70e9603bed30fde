import { expect, test } from '@jest/globals';
import { MemoryKeyValue } from '../../../../../src/backend/key-value.ts';
import type { ProgressValues } from '../../../../../src/backend/progress.ts';
import { Progress } from '../../../../../src/features/jobs/store/journal/call-progress.ts';
import { STANDARD_KEYS } from '../../../../../src/features/jobs/store/format/keys.ts';

test('a write does not overtake one that still waits for its call', async () => {
  const values = new MemoryKeyValue();
  const calls = [Promise.resolve('call'), new Promise<string>((resolve) => setImmediate(resolve, 'call'))];
  const call = (): Promise<string> => (calls.length > 1 ? calls.shift() : calls[0]) as Promise<string>;
  const progress = new Progress({ id: 'id', keys: STANDARD_KEYS, values: () => values, call });
  await Promise.all([progress.write('first').then(() => progress.write('third')), progress.write('second')]);
  expect(await progress.readCheckpoint()).toBe('third');
});

test.each([
  ['none is late', -1, false, ['a', 'b', 'c']],
  ['the first is late', 0, false, ['b', 'c', 'a', 'b', 'c']],
  ['the second is late', 1, false, ['a', 'c', 'b', 'c']],
  ['the first fails late', 0, true, ['b', 'c', 'b', 'c']],
])('of three overlapping writes, only those that have overtaken are repeated: %s', async (_, late, fails, expected) => {
  const applied: string[] = [];
  let calls = 0;
  const values: ProgressValues = {
    async progress(_address, action) {
      if (calls++ === late) {
        await new Promise(setImmediate);
        if (fails) throw new Error('refused');
      }
      if (action.kind === 'write') applied.push(action.checkpoint);
      return { checkpoint: null, fields: {} };
    },
  };
  const progress = new Progress({ id: 'id', keys: STANDARD_KEYS, values: () => values, call: () => 'call' });
  const outcomes = await Promise.allSettled(['a', 'b', 'c'].map((text) => progress.write(text)));
  expect(outcomes.map(({ status }) => status)).toEqual([fails ? 'rejected' : 'fulfilled', 'fulfilled', 'fulfilled']);
  expect(applied).toEqual(expected);
});

test('a write whose reply comes after that of a later repeat is repeated too', async () => {
  const applied: string[] = [];
  const [first, third] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
  const values: ProgressValues = {
    async progress(_address, action) {
      const text = action.kind === 'write' ? action.checkpoint : '';
      if (text === 'a') await first.promise;
      const isRepeat = applied.includes(text);
      const appliedAt = applied.push(text);
      if (text === 'c' && !isRepeat) await third.promise;
      return { checkpoint: null, fields: {}, appliedAt };
    },
  };
  const progress = new Progress({ id: 'id', keys: STANDARD_KEYS, values: () => values, call: () => 'call' });
  const [a, b, c] = ['a', 'b', 'c'].map((text) => progress.write(text));
  await new Promise(setImmediate);
  first.resolve(undefined);
  await Promise.all([a, b]);
  third.resolve(undefined);
  await c;
  expect(applied).toEqual(['b', 'c', 'a', 'b', 'c']);
});

test.each([
  ['is repeated if the store has applied it first', [2, 1, 3], ['a', 'b', 'b']],
  ['is repeated only once if the clock of the store is set back', [9, 2, 3], ['a', 'b', 'b']],
  ['is not repeated if the store has applied it second', [1, 2], ['a', 'b']],
  ['is not repeated if the clock of the store has not moved', [1, 1], ['a', 'b']],
])('a write whose reply comes in its order %s', async (_, times, expected) => {
  const sent: string[] = [];
  const values: ProgressValues = {
    async progress(_address, action) {
      const count = sent.push(action.kind === 'write' ? action.checkpoint : '');
      return { checkpoint: null, fields: {}, appliedAt: times[count - 1] as number };
    },
  };
  const progress = new Progress({ id: 'id', keys: STANDARD_KEYS, values: () => values, call: () => 'call' });
  await Promise.all(['a', 'b'].map((text) => progress.write(text)));
  expect(sent).toEqual(expected);
});
