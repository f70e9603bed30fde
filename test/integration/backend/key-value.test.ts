/** The key-value store next to the results: in Redis, and in memory for direct calls. */
import { describe, expect, test } from '@jest/globals';
import { MemoryKeyValue, type KeyValue } from '../../../src/backend/key-value.ts';
import { useRedis } from '../../support/fixture.ts';
import { lifetime, testBackend, testConnection } from './harness.ts';

const server = useRedis();

describe.each<[string, () => KeyValue]>([
  ['Redis', () => testBackend(server.freshDb()).backend.values],
  ['memory', () => new MemoryKeyValue()],
])('the key-value store in %s', (_, open) => {
  test('setWithFields replaces the value and merges the hash fields, and delete removes both', async () => {
    const values = open();
    expect(await values.getFields('items')).toEqual({});
    await values.setWithFields('point', '1', 'items', { 0: 'a', x: 'é' }, 600);
    await values.setWithFields('point', '2', 'items', { 1: 'b' }, 600);
    await values.setWithFields('point', '3', 'items', {}, 600);
    expect(await values.get('point')).toBe('3');
    expect(await values.getFields('items')).toEqual({ 0: 'a', x: 'é', 1: 'b' });
    await values.delete('point', 'items');
    expect([await values.get('point'), await values.getFields('items')]).toEqual([null, {}]);
  });
});

test('setWithFields gives the value and the hash the same TTL', async () => {
  const url = server.freshDb();
  const { values } = testBackend(url).backend;
  await values.setWithFields('point', '1', 'items', { a: '1' }, 600);
  const redis = testConnection(url);
  expect([await lifetime(redis, 'point'), await lifetime(redis, 'items')]).toEqual([600, 600]);
});
