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

test('the least used go when there are too many', () => {
  const cache = filled(3);
  cache.get('a');
  cache.put('d', meta('d'));
  expect(kept(cache, 'abcd')).toBe('acd');
  cache.forget('c');
  expect(kept(cache, 'abcd')).toBe('ad');
});

test('0 keeps all, -1 none', () => {
  expect([kept(filled(0), 'abc'), kept(filled(-1), 'abc')]).toEqual(['abc', '']);
});

test('only what can change no more is kept', () => {
  const cache = filled(0);
  cache.put('f', meta('f', 'FAILURE'));
  expect(kept(cache, 'af')).toBe('a');
});
