/** The key-value store next to the results: in Redis, and in memory for direct calls. */
import { describe, expect, test } from '@jest/globals';
import { MemoryKeyValue, type KeyValue } from '../../../src/backend/key-value.ts';
import { applyToProgress } from '../../../src/backend/progress.ts';
import { seededRandom } from '../../support/random.ts';
import { useRedis } from '../../support/fixture.ts';
import { lifetime, testBackend, testConnection } from './harness.ts';
import { writeProgress } from '../../support/write-progress.ts';

const server = useRedis();

describe.each<[string, () => KeyValue]>([
  ['Redis', () => testBackend(server.freshDb()).backend.values],
  ['memory', () => new MemoryKeyValue()],
])('the key-value store in %s', (_, open) => {
  test('a write replaces the value and merges the hash fields, and delete removes both', async () => {
    const values = open();
    expect(await values.getFields('items')).toEqual({});
    await writeProgress(values, ['point', 'items'], { 0: 'a', x: 'é' }, '1');
    await writeProgress(values, ['point', 'items'], { 1: 'b' }, '2');
    await writeProgress(values, ['point', 'items'], {}, '3');
    expect(await values.get('point')).toBe('3');
    expect(await values.getFields('items')).toEqual({ 0: 'a', x: 'é', 1: 'b' });
    await values.delete('point', 'items');
    expect([await values.get('point'), await values.getFields('items')]).toEqual([null, {}]);
  });

  test('each call reads, writes and clears only its own progress', async () => {
    const values = open();
    const random = seededRandom(1);
    const model = new Map<string, { checkpoint: string; fields: Record<string, string> }>();
    for (let n = 0; n < 600; n += 1) {
      const call = random.pick(['a', 'b', 'c']);
      const address = { key: 'point', hash: 'items', call, takesFront: random.below(3) === 0 };
      const kind = random.pick(['read', 'read', 'write', 'write', 'clear']);
      const own = model.get(call);
      if (kind === 'read') {
        const read = await applyToProgress(values, address, { kind, withFields: true });
        expect(read).toEqual({ ...(own ?? { checkpoint: null, fields: {} }), isFlagged: false });
      } else if (kind === 'clear') {
        await applyToProgress(values, address, { kind });
        model.delete(call);
      } else {
        const [set, dropped, keepsCheckpoint] = [`${random.below(4)}`, `${random.below(4)}`, random.below(2) === 0];
        const change = {
          checkpoint: `${n}`,
          keepsCheckpoint,
          fields: { [set]: `${n}` },
          drop: [dropped],
          seconds: 600,
        };
        await applyToProgress(values, address, { kind: 'write', ...change });
        const { [dropped]: _, ...fields } = { ...own?.fields, ...change.fields };
        model.set(call, { checkpoint: (keepsCheckpoint ? own?.checkpoint : undefined) ?? `${n}`, fields });
      }
    }
  });

  test('progress without an owner is read by every call, until one writes', async () => {
    const values = open();
    const of = (call: string) => ({ key: 'point', hash: 'items', call, takesFront: true });
    const read = (call: string) => applyToProgress(values, of(call), { kind: 'read', withFields: true });
    await writeProgress(values, ['point', 'items'], { x: '1' }, 'old');
    const old = { checkpoint: 'old', fields: { x: '1' }, isFlagged: false };
    expect([await read('a'), await read('b')]).toEqual([old, old]);
    const write = { checkpoint: '', keepsCheckpoint: true, fields: {}, drop: [], seconds: 600 };
    await applyToProgress(values, of('a'), { kind: 'write', ...write });
    expect([await read('b'), await read('a')]).toEqual([{ checkpoint: null, fields: {}, isFlagged: false }, old]);
  });
});

test('a write gives the value and the hash the same TTL', async () => {
  const url = server.freshDb();
  const { values } = testBackend(url).backend;
  await writeProgress(values, ['point', 'items'], { a: '1' }, '1');
  const redis = testConnection(url);
  expect([await lifetime(redis, 'point'), await lifetime(redis, 'items')]).toEqual([86_400, 86_400]);
});
