/** The key-value store next to the results: in Redis, and in memory for direct calls. */
import { describe, expect, test } from '@jest/globals';
import { MemoryKeyValue, type KeyValue } from '../../../src/backend/key-value.ts';
import { applyToProgress } from '../../../src/backend/progress.ts';
import { isBackendOutage } from '../../../src/backend/retry.ts';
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
        const { appliedAt: _, ...read } = await applyToProgress(values, address, { kind, withFields: true });
        expect(read).toEqual({ ...(own ?? { checkpoint: null, fields: {} }), isFlagged: false });
      } else if (kind === 'clear') {
        await applyToProgress(values, address, { kind });
        model.delete(call);
      } else {
        const [set, dropped, keepsCheckpoint] = [`${random.below(4)}`, `${random.below(4)}`, random.below(2) === 0];
        const change = {
          checkpoint: `${n}`,
          keepsCheckpoint,
          fields: [[set, `${n}`] as const],
          drop: [dropped],
          seconds: 600,
        };
        await applyToProgress(values, address, { kind: 'write', ...change });
        const { [dropped]: _, ...fields } = { ...own?.fields, [set]: `${n}` };
        model.set(call, { checkpoint: (keepsCheckpoint ? own?.checkpoint : undefined) ?? `${n}`, fields });
      }
    }
  });

  test('progress without an owner is read by every call, until one writes', async () => {
    const values = open();
    const of = (call: string) => ({ key: 'point', hash: 'items', call, takesFront: true });
    const read = async (call: string) => {
      const { appliedAt: _, ...stored } = await applyToProgress(values, of(call), { kind: 'read', withFields: true });
      return stored;
    };
    await writeProgress(values, ['point', 'items'], { x: '1' }, 'old');
    const old = { checkpoint: 'old', fields: { x: '1' }, isFlagged: false };
    expect([await read('a'), await read('b')]).toEqual([old, old]);
    const write = { checkpoint: '', keepsCheckpoint: true, fields: [], drop: [], seconds: 600 };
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

describe('the accesses of one tick', () => {
  const address = (id: number | string) => ({ key: `point-${id}`, hash: `items-${id}`, call: 'call' });
  const write = (values: KeyValue, id: number | string, fields: Record<string, string>, flags: string[] = []) =>
    applyToProgress(
      values,
      { ...address(id), flags },
      {
        kind: 'write',
        checkpoint: `of ${id}`,
        keepsCheckpoint: true,
        unlessFlagged: true,
        fields: Object.entries(fields),
        drop: [],
        seconds: 60,
      },
    );
  const read = (values: KeyValue, id: number | string) =>
    applyToProgress(values, address(id), { kind: 'read', withFields: true });

  test('share script calls, keep their order, and each get their own reply', async () => {
    const url = server.freshDb();
    const [{ values }, redis] = [testBackend(url).backend, testConnection(url)];
    await values.set('flag-7', '1', 60);
    await read(values, 0);
    await redis.command('CONFIG', 'RESETSTAT');
    const ids = Array.from({ length: 50 }, (_, id) => id);
    const writes = ids.map((id) => write(values, id, { n: `${id}` }, [`flag-${id}`]));
    const reads = ids.map((id) => read(values, id));
    await write(values, 0, { n: 'later' });
    expect((await Promise.all(writes)).map(({ isFlagged }) => isFlagged)).toEqual(ids.map((id) => id === 7));
    expect((await Promise.all(reads)).map(({ checkpoint, fields }) => [checkpoint, fields])).toEqual(
      ids.map((id) => (id === 7 ? [null, {}] : [`of ${id}`, { n: `${id}` }])),
    );
    expect(await redis.command('INFO', 'commandstats')).toContain('cmdstat_evalsha:calls=3,');
  });

  test("tell by the server's clock in which order it has applied them", async () => {
    const { values } = testBackend(server.freshDb()).backend;
    const replies = await Promise.all([
      write(values, 0, { n: 'first' }),
      applyToProgress(values, address(0), { kind: 'clear' }),
      write(values, 0, { n: 'last' }),
    ]);
    const [first, cleared, last] = replies.map(({ appliedAt }) => appliedAt) as [number, number, number];
    expect(cleared).toBeGreaterThan(first);
    expect(last).toBeGreaterThan(cleared);
  });

  test('fail alone if one of their keys has another type', async () => {
    const { values } = testBackend(server.freshDb()).backend;
    await values.set('items-bad', 'a string', 60);
    const [before, bad, after] = ['before', 'bad', 'after'].map((id) => write(values, id, { n: id }));
    await expect(bad).rejects.toThrow(/^point-bad not written: .*WRONGTYPE/);
    await Promise.all([before, after]);
    expect([(await read(values, 'before')).fields, (await read(values, 'after')).fields]).toEqual([
      { n: 'before' },
      { n: 'after' },
    ]);
  });

  test('can read from a full Redis, which refuses their writes as in an outage', async () => {
    const url = server.freshDb();
    const [{ values }, redis] = [testBackend(url).backend, testConnection(url)];
    const once = values.withoutRetries();
    await write(once, 3, { n: '1' });
    await redis.command('CONFIG', 'SET', 'maxmemory', 1);
    try {
      const refusals = [1, 2].map((id) => write(once, id, { n: 'new' }).catch(isBackendOutage));
      expect((await read(once, 3)).fields).toEqual({ n: '1' });
      expect(await Promise.all(refusals)).toEqual([true, true]);
    } finally {
      await redis.command('CONFIG', 'SET', 'maxmemory', 0);
    }
  });
});
