import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { Chunker, type ChunkerOptions } from '../../../../src/util/async/chunker.ts';

/** Returns a chunker of strings, whose calls stay in flight until the test finishes them. */
function chunkerWith(options: Partial<ChunkerOptions<string, string>>) {
  const chunks: string[][] = [];
  const finishers: (() => void)[] = [];
  const chunker = new Chunker<string, string>({
    maxItems: 100,
    weigh: (item) => item.length,
    run: (items) => {
      chunks.push(items);
      return new Promise((resolve) => finishers.push(() => resolve(items)));
    },
    ...options,
  });
  const add = (...items: string[]): Promise<string[]> => Promise.all(items.map((item) => chunker.add(item)));
  const finish = async (): Promise<void> => {
    for (const finisher of finishers.splice(0)) finisher();
    await nextIteration();
    await nextIteration();
  };
  return { chunker, chunks, add, finish };
}

test('a chunk ends at maxItems or before maxBytes, and a larger item goes alone', async () => {
  const { chunks, add } = chunkerWith({ maxItems: 3, maxBytes: 4, maxInFlight: 10 });
  void add('a', 'b', 'c', 'd', 'eee', 'f', 'large', 'g');
  expect(chunks).toEqual([]);
  await nextIteration();
  expect(chunks).toEqual([['a', 'b', 'c'], ['d', 'eee'], ['f'], ['large'], ['g']]);
});

test('a chunk starts at once at startAtBytes, and the remaining items do not wait for its reply', async () => {
  const { chunker, chunks, add, finish } = chunkerWith({ startAtBytes: 2, maxInFlight: 2 });
  const results = add('a', 'b', 'cc', 'dd', 'e');
  expect(chunks).toEqual([['a', 'b'], ['cc']]);
  await nextIteration();
  expect(chunks).toEqual([['a', 'b'], ['cc'], ['dd', 'e']]);
  await finish();
  expect(await results).toEqual(['a', 'b', 'cc', 'dd', 'e']);
  expect(chunker.isIdle).toBe(true);
});

test('items accumulate beyond startAtBytes while no further call is allowed', async () => {
  const { chunks, add, finish } = chunkerWith({ startAtBytes: 2, maxInFlight: 1 });
  for (const item of ['aa', 'bb', 'cc', 'dd']) {
    void add(item);
    await nextIteration();
  }
  expect(chunks).toEqual([['aa'], ['bb']]);
  await finish();
  void add('e');
  expect(chunks).toEqual([['aa'], ['bb'], ['cc', 'dd']]);
});
