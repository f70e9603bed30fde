import { beforeEach, describe, expect, test } from '@jest/globals';
import type { ChordPart } from '../../../src/backend/chords.ts';
import { BackendError, EncodeError } from '../../../src/errors.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { useRedis } from '../../support/fixture.ts';
import { lifetime, testBackend, testConnection } from './harness.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(() => {
  url = server.freshDb();
  redis = testConnection(url);
});

const key = (suffix: string): string => `celery-taskset-meta-g${suffix}`;
const part = (index: number | null, result: unknown, fields: Partial<ChordPart> = {}): ChordPart => ({
  groupId: 'g',
  groupIndex: index,
  taskId: `t${index ?? 'x'}`,
  state: 'SUCCESS',
  result,
  ...fields,
});
const failed = { state: 'FAILURE', result: { exc_type: 'ValueError', exc_message: ['no'], exc_module: 'builtins' } };

describe("a chord's header results (parts)", () => {
  test("parts are stored in Celery's format and in header order, with the TTL of results", async () => {
    const { chords } = testBackend(url, { settings: { resultExpires: 6000 } }).backend;
    await chords.setSize('g', 3);
    expect(await chords.add(part(1, { a: 'é' }), 'one')).toBe('counted');
    expect(await chords.add(part(0, 2), 'two')).toBe('counted');
    expect(await redis.command('ZRANGE', key('.j'), 0, -1, 'WITHSCORES')).toEqual([
      '[1, "t0", "SUCCESS", 2]',
      '0',
      '[1, "t1", "SUCCESS", {"a": "\\u00e9"}]',
      '1',
    ]);
    expect(await redis.command('GET', key('.s'))).toBe('3');
    expect([await lifetime(redis, key('.j')), await lifetime(redis, key('.s'))]).toEqual([6000, 6000]);
    expect(await chords.add(part(2, null), 'three')).toBe('complete');
    expect((await chords.read('g')).map(({ result }) => result)).toEqual([2, { a: 'é' }, null]);
    expect(await chords.hold('g', 'three')).toBe(true);
    await chords.end('g', 'three', 'sent');
    expect(await redis.command('KEYS', '*')).toEqual([key('.c')]);
    expect([await redis.command('GET', key('.c')), await lifetime(redis, key('.c'))]).toEqual(['done', 300]);
  });

  test("a header result that arrives before the chord's size is set still counts toward completing the chord", async () => {
    const { chords } = testBackend(url).backend;
    expect(await chords.add(part(0, 1), 'one')).toBe('counted');
    await chords.setSize('g', 2);
    expect(await chords.add(part(1, 1), 'two')).toBe('complete');
  });

  test('addToSize makes the chord wait for one more part', async () => {
    const { chords } = testBackend(url).backend;
    await chords.setSize('g', 1);
    await chords.addToSize('g');
    expect(await chords.size('g')).toBe(2);
    expect(await chords.add(part(0, 1), 'one')).toBe('counted');
    expect(await chords.add(part(0, 1, { taskId: 'added' }), 'two')).toBe('complete');
  });

  test('a redelivered header task is counted once, and its first result is kept', async () => {
    const { chords } = testBackend(url).backend;
    await chords.setSize('g', 2);
    await chords.add(part(0, 'first'), 'one');
    expect(await chords.add(part(0, 'first'), 'again')).toBe('counted');
    expect(await chords.add(part(0, 'second'), 'again')).toBe('counted');
    expect(await redis.command('ZCARD', key('.j'))).toBe(1);
    expect(await chords.add(part(1, 1), 'two')).toBe('complete');
    expect((await chords.read('g')).map(({ result }) => result)).toEqual(['first', 1]);
  });

  test('a success replaces a failed part, but a failure does not replace a success', async () => {
    const { chords } = testBackend(url).backend;
    await chords.setSize('g', 2);
    await chords.add(part(0, null, failed), 'one');
    await chords.add(part(0, 'now'), 'two');
    await chords.add(part(0, null, failed), 'three');
    expect((await chords.read('g')).map(({ state, result }) => [state, result])).toEqual([['SUCCESS', 'now']]);
  });

  test('a redelivered part without a group index counts once', async () => {
    const { chords } = testBackend(url).backend;
    await chords.setSize('g', 2);
    await chords.add(part(null, 1, { taskId: 'a' }), 'one');
    expect(await chords.add(part(null, 2, { taskId: 'a' }), 'two')).toBe('counted');
    expect(await redis.command('ZSCORE', key('.j'), '[1, "a", "SUCCESS", 1]')).toBe('inf');
    expect(await chords.add(part(null, 1, { taskId: 'b' }), 'three')).toBe('complete');
  });

  test('an unordered chord stores its parts in a list, in completion order', async () => {
    const { chords } = testBackend(url, { chordOrdered: false }).backend;
    await chords.setSize('g', 2);
    await chords.add(part(1, 'late'), 'one');
    expect(await chords.add(part(1, 'late'), 'again')).toBe('counted');
    expect(await chords.add(part(0, 'early'), 'two')).toBe('complete');
    expect(await redis.command('LRANGE', key('.j'), 0, -1)).toEqual([
      '[1, "t1", "SUCCESS", "late"]',
      '[1, "t0", "SUCCESS", "early"]',
    ]);
    expect((await chords.read('g')).map(({ result }) => result)).toEqual(['late', 'early']);
  });

  test.each(['msgpack', 'yaml'])('parts are written and read with the result serializer %s', async (serializer) => {
    const { chords } = testBackend(url, { meta: { serializer } }).backend;
    await chords.setSize('g', 2);
    await chords.add(part(0, null, failed), 'one');
    await chords.add(part(0, { a: [1, 'x'] }), 'two');
    expect(await chords.add(part(1, 'y'), 'three')).toBe('complete');
    expect((await chords.read('g')).map(({ result }) => result)).toEqual([{ a: [1, 'x'] }, 'y']);
  });

  test('a task that another worker recorded twice is read once, as its success', async () => {
    const { chords } = testBackend(url).backend;
    await redis.command('ZADD', key('.j'), 0, '[1, "t0", "FAILURE", null]');
    await redis.command('ZADD', key('.j'), 0, '[1, "t0", "SUCCESS", 1]');
    expect((await chords.read('g')).map(({ taskId, state }) => [taskId, state])).toEqual([['t0', 'SUCCESS']]);
  });

  test('a chord with 2,500 concurrent parts completes once, with its results in order', async () => {
    const { chords } = testBackend(url).backend;
    await chords.setSize('g', 2500);
    const answers = await Promise.all(Array.from({ length: 2500 }, (_, i) => chords.add(part(i, i), `token${i}`)));
    expect(answers.filter((answer) => answer === 'complete')).toHaveLength(1);
    expect((await chords.read('g')).map(({ result }) => result)).toEqual(Array.from({ length: 2500 }, (_, i) => i));
  });

  test('an unserializable part is rejected and not stored', async () => {
    const { chords } = testBackend(url).backend;
    await expect(chords.add(part(0, 1n), 'one')).resolves.toBe('counted');
    await expect(chords.add(part(1, Symbol('x')), 'two')).rejects.toThrow(EncodeError);
    expect(await redis.command('ZCARD', key('.j'))).toBe(1);
  });
});

describe("the lock for sending a complete chord's body", () => {
  test('only one caller gets the lock, and gets it again when it repeats the call', async () => {
    const { chords } = testBackend(url, { settings: { celeriacLeaseSeconds: 600 } }).backend;
    await chords.setSize('g', 1);
    expect(await chords.add(part(0, 1), 'mine')).toBe('complete');
    expect(await chords.add(part(0, 1), 'mine')).toBe('complete');
    const other = chords.add(part(0, 1), 'theirs');
    await chords.end('g', 'mine', 'sent');
    // The other caller waited for the lock. The body has been sent, so its part does not complete the chord again.
    expect(await other).toBe('counted');
  });

  test("a redelivered header task takes over when a dead owner's lock expires", async () => {
    const { chords } = testBackend(url, { settings: { celeriacLeaseSeconds: 600 } }).backend;
    await chords.setSize('g', 1);
    await chords.add(part(0, 1), 'dead');
    expect(await lifetime(redis, key('.c'))).toBe(600);
    const heir = chords.add(part(0, 1), 'heir');
    await redis.command('PEXPIRE', key('.c'), 1);
    expect(await heir).toBe('complete');
    // If the worker declared dead was only slow, it can no longer send the body or end the chord.
    expect(await chords.hold('g', 'dead')).toBe(false);
    await chords.end('g', 'dead', 'sent');
    expect(await redis.command('EXISTS', key('.j'))).toBe(1);
  });

  test('the owner can regain an expired lock, unless the chord has ended', async () => {
    const { chords } = testBackend(url).backend;
    await chords.setSize('g', 1);
    await chords.add(part(0, 1), 'slow');
    await redis.command('DEL', key('.c'));
    expect(await chords.hold('g', 'slow')).toBe(true);
    await chords.end('g', 'slow', 'sent');
    expect(await chords.hold('g', 'slow')).toBe(false);
    await redis.command('DEL', key('.c'));
    expect(await chords.hold('g', 'slow')).toBe(false);
  });

  test('another caller can take a released lock', async () => {
    const { chords } = testBackend(url).backend;
    await chords.setSize('g', 1);
    await chords.add(part(0, 1), 'one');
    await chords.end('g', 'one', 'released');
    expect(await chords.add(part(0, 1), 'two')).toBe('complete');
  });

  test('a redelivered header task does not complete a failed chord again', async () => {
    const { chords } = testBackend(url, { settings: { resultExpires: 5000 } }).backend;
    await chords.setSize('g', 1);
    await chords.add(part(0, null, failed), 'one');
    await chords.end('g', 'one', 'failed');
    // Like Celery, keep the parts for inspection.
    expect(((await redis.command('KEYS', '*')) as string[]).toSorted()).toEqual([key('.c'), key('.j')]);
    expect(await lifetime(redis, key('.c'))).toBe(5000);
    expect(await chords.add(part(0, null, failed), 'two')).toBe('counted');
  });
});

describe('a chord that is sent again under the same id', () => {
  test.each(['sent', 'failed'] as const)(
    'header results are counted from zero after the first run ended as "%s"',
    async (how) => {
      const { chords } = testBackend(url).backend;
      for (const run of ['first', 'second']) {
        await chords.setSize('g', 2);
        expect(await chords.add(part(0, run), `${run} one`)).toBe('counted');
        expect(await chords.add(part(1, run), `${run} two`)).toBe('complete');
        expect((await chords.read('g')).map(({ result }) => result)).toEqual([run, run]);
        await chords.end('g', `${run} two`, how);
      }
    },
  );

  test('header results are counted from zero after a Python worker failed the chord and left its parts behind', async () => {
    const { chords } = testBackend(url).backend;
    // Celery 5.7 deletes only the size. Its lock remains for a few seconds.
    await redis.command('SET', key('.c'), 'token');
    await redis.command('SADD', key('.d'), 't0:0', 't1:1');
    await redis.command('ZADD', key('.j'), 0, '[1, "t0", "FAILURE", null]', 1, '[1, "t1", "SUCCESS", 1]');
    await chords.setSize('g', 2);
    expect(await chords.add(part(0, 'new'), 'one')).toBe('counted');
    expect(await chords.add(part(1, 'new'), 'two')).toBe('complete');
    expect((await chords.read('g')).map(({ result }) => result)).toEqual(['new', 'new']);
  });

  test.each(['sent', 'failed'] as const)(
    'header results are counted from zero after the outcome "%s" when a Python client sets the size late',
    async (how) => {
      const { chords } = testBackend(url).backend;
      for (const run of ['first', 'second']) {
        expect(await chords.add(part(0, run), `${run} one`)).toBe('counted');
        // Celery 5.7: set_chord_size.
        await redis.command('DEL', key('.c'));
        await redis.command('SET', key('.s'), 2);
        expect(await chords.add(part(1, run), `${run} two`)).toBe('complete');
        expect((await chords.read('g')).map(({ result }) => result)).toEqual([run, run]);
        await chords.end('g', `${run} two`, how);
      }
    },
  );

  test('header results are counted from zero even if the sender leaves the previous run\'s "done" marker', async () => {
    const { chords } = testBackend(url).backend;
    await redis.command('SET', key('.c'), 'done');
    await redis.command('SET', key('.s'), 1);
    expect(await chords.add(part(0, 1), 'one')).toBe('complete');
  });
});

describe("a task id that appears twice in a chord's header", () => {
  test.each([true, false])(
    'each occurrence counts once toward completing the chord, even when redelivered (ordered: %s)',
    async (chordOrdered) => {
      const { chords } = testBackend(url, { chordOrdered }).backend;
      await chords.setSize('g', 3);
      const twin = { taskId: 'twin' };
      for (const [index, token] of [
        [0, 'one'],
        [0, 'one again'],
        [2, 'two'],
        [2, 'two again'],
      ] as const)
        expect(await chords.add(part(index, index, twin), token)).toBe('counted');
      expect(await chords.add(part(1, 1), 'three')).toBe('complete');
      expect((await chords.read('g')).map(({ result }) => result)).toEqual(chordOrdered ? [0, 1, 2] : [0, 2, 1]);
    },
  );
});

describe('corrupt chord keys', () => {
  test.each([
    ['a size that is not a number', ['SET', key('.s'), 'many']],
    ['a parts key of the wrong type', ['SET', key('.j'), 'x']],
    ['a size key of the wrong type', ['RPUSH', key('.s'), '1']],
  ] as const)('with %s, the chord fails once and other chords are unaffected', async (_, [name, ...args]) => {
    const { chords } = testBackend(url).backend;
    await redis.command(name, ...args);
    const good = chords.add(part(0, 1, { groupId: 'sound' }), 'one');
    await expect(chords.add(part(0, 1), 'two')).rejects.toThrow(BackendError);
    expect(await good).toBe('counted');
    const other = chords.add(part(1, 1), 'three');
    await chords.end('g', 'two', 'failed');
    expect(await other).toBe('counted');
  });
});
