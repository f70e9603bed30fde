import { expect, test } from '@jest/globals';
import { MemoryKeyValue } from '../../../../../src/backend/key-value.ts';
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
