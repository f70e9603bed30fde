import { expect, test } from '@jest/globals';
import { MetaCache } from '../../../src/backend/meta-cache.ts';
import { pendingMeta } from '../../../src/backend/meta-codec.ts';
import type { TaskMeta } from '../../../src/protocol/result-meta.ts';

const meta = (taskId: string, status = 'SUCCESS'): TaskMeta => ({ ...pendingMeta(taskId), status });
const kept = (cache: MetaCache, ids: string): string =>
  Array.from(ids)
    .filter((id) => cache.get(id) !== undefined)
    .join('');

function filled(max: number): MetaCache {
  const cache = new MetaCache(max);
  for (const id of 'abc') cache.put(id, meta(id));
  return cache;
}

test('a full result cache evicts the least recently used entry', () => {
  const cache = filled(3);
  cache.get('a');
  cache.put('d', meta('d'));
  expect(kept(cache, 'abcd')).toBe('acd');
  cache.forget('c');
  expect(kept(cache, 'abcd')).toBe('ad');
});

test('a cache size of 0 means unlimited, and -1 disables the cache', () => {
  expect([kept(filled(0), 'abc'), kept(filled(-1), 'abc')]).toEqual(['abc', '']);
});

test('the result cache stores only results that cannot change', () => {
  const cache = filled(0);
  cache.put('f', meta('f', 'FAILURE'));
  expect(kept(cache, 'af')).toBe('a');
});
