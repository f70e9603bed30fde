import { beforeEach, describe, expect, test } from '@jest/globals';
import { ResultKeys } from '../../../src/backend/redis/keys.ts';
import { BackendError, ConfigError, DecodeError, EncodeError } from '../../../src/errors.ts';
import type { ResultRecord } from '../../../src/protocol/result-meta.ts';
import { resultCompressor } from '../../../src/protocol/compression/result-compression.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { useRedis } from '../../support/fixture.ts';
import { lifetime, testBackend, testConnection, testSubscriber, until } from './harness.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(() => {
  url = server.freshDb();
  redis = testConnection(url);
});

const key = (id: string): string => `celery-task-meta-${id}`;
const exception = { exc_type: 'ValueError', exc_message: ['bad'], exc_module: 'builtins' };
const record = (taskId: string, state: string, result: unknown = null): ResultRecord => ({ taskId, state, result });

/** Collects all later messages on the tasks' result channels. */
async function listen(): Promise<[string, string][]> {
  const heard: [string, string][] = [];
  const subscriber = testSubscriber(url);
  subscriber.onMessage((channel, payload) => heard.push([channel, payload.toString()]));
  await subscriber.psubscribe('celery-task-meta-*');
  return heard;
}

test('the result cache serves successful results until forget(), and does not cache other states', async () => {
  const { backend } = testBackend(url, { settings: { resultCacheMax: 10 } });
  for (const [id, state] of [
    ['a', 'SUCCESS'],
    ['b', 'SUCCESS'],
    ['c', 'STARTED'],
  ] as const) {
    await backend.store(record(id, state, id));
  }
  await backend.wait('a');
  await backend.fetchMany(['b', 'c']);
  await redis.command('FLUSHDB');
  const states = async (): Promise<unknown[]> =>
    (await backend.fetchMany(['a', 'b', 'c'])).map((meta) => (meta as { status: string }).status);
  expect(await states()).toEqual(['SUCCESS', 'SUCCESS', 'PENDING']);
  expect(await backend.wait('a')).toMatchObject({ result: 'a' });
  await backend.forget('a');
  expect(await states()).toEqual(['PENDING', 'SUCCESS', 'PENDING']);
});

describe('store', () => {
  test.each([
    ['STARTED', { pid: 7, hostname: 'celery@host' }],
    ['PROGRESS', { done: 1, total: 2 }],
    ['RETRY', exception],
    ['SUCCESS', [1, 'two', { three: null }]],
    ['FAILURE', exception],
    ['REVOKED', { exc_type: 'TaskRevokedError', exc_message: ['revoked'], exc_module: 'celery.exceptions' }],
  ])('a %s result is stored for one day, and the same bytes are published', async (state, result) => {
    const id = `store-${state}`;
    const heard = await listen();
    const { backend } = testBackend(url);
    await backend.store({ ...record(id, state, result), groupId: 'g', parentId: 'p' });
    const stored = (await redis.command('GET', key(id))) as string;
    expect(JSON.parse(stored)).toMatchObject({ status: state, result, group_id: 'g', parent_id: 'p', task_id: id });
    expect(stored.startsWith(`{"status": "${state}", "result": `)).toBe(true);
    expect(await lifetime(redis, key(id))).toBe(86_400);
    await until(() => heard.length > 0, 'the message');
    expect(heard).toEqual([[key(id), stored]]);
  });

  test('a stored SUCCESS is not overwritten, and the ignored writes are not published', async () => {
    const heard = await listen();
    const { backend } = testBackend(url);
    await backend.store(record('a', 'SUCCESS', 1));
    for (const state of ['FAILURE', 'STARTED', 'REVOKED', 'SUCCESS'])
      await backend.store(record('a', state, exception));
    await backend.store(record('z', 'SUCCESS'));
    await until(() => heard.some(([channel]) => channel === key('z')), 'the last message');
    expect(heard.map(([channel]) => channel)).toEqual([key('a'), key('z')]);
    expect(await backend.fetch('a')).toMatchObject({ status: 'SUCCESS', result: 1 });
  });

  test('any state can overwrite a FAILURE', async () => {
    const { backend } = testBackend(url);
    for (const state of ['FAILURE', 'STARTED', 'RETRY', 'REVOKED', 'FAILURE', 'SUCCESS']) {
      await backend.store(record('a', state, state === 'SUCCESS' ? 1 : exception));
      expect((await backend.fetch('a')).status).toBe(state);
    }
  });

  test.each([
    ['json', null],
    ['yaml', null],
    ['msgpack', null],
    ['json', 'gzip'],
  ])(
    'a revoke with onlyIfWaiting overwrites only the states of waiting tasks (%s, compression %s)',
    async (serializer, compression) => {
      const compress = compression === null ? null : await resultCompressor(compression);
      const { backend } = testBackend(url, { meta: { serializer, compress } });
      const states = ['PENDING', 'RECEIVED', 'RETRY', 'REJECTED', 'STARTED', 'PROGRESS', 'SUCCESS', 'FAILURE'];
      await Promise.all(states.map((state) => backend.store(record(state, state, exception))));
      // The same batch contains a write without `onlyIfWaiting`.
      await Promise.all([
        ...[...states, 'nobody'].map((id) => backend.store(record(id, 'REVOKED', exception), { onlyIfWaiting: true })),
        backend.store(record('other', 'STARTED')),
      ]);
      const metas = await backend.fetchMany([...states, 'nobody', 'other']);
      const revoked = ['REVOKED', 'REVOKED', 'REVOKED', 'REVOKED'];
      expect(metas.map((meta) => (meta as { status: string }).status)).toEqual([
        ...revoked,
        ...['STARTED', 'PROGRESS', 'SUCCESS', 'FAILURE', 'REVOKED', 'STARTED'],
      ]);
    },
  );

  const msgpackMap = (pairs: number, status: string): Buffer => {
    const head = pairs < 16 ? [0x80 | pairs] : [0xde, 0, pairs];
    return Buffer.from([...head, 0xa6, ...Buffer.from('status'), 0xa0 | status.length, ...Buffer.from(status)]);
  };
  test.each<[string, string | Buffer, boolean]>([
    ['compact JSON', '{"status":"SUCCESS","result":1}', true],
    ['spaced JSON', ' {\n "status" : "SUCCESS" }', true],
    ['JSON with its status last', '{"result": {"status": "FAILURE"}, "status": "SUCCESS"}', true],
    ['JSON with an escaped status', '{"status": "SUCCES\\u0053"}', true],
    ['JSON of a type unknown here', '{"result": {"__type__": "cash", "__value__": 1}, "status": "SUCCESS"}', true],
    ['short msgpack', msgpackMap(6, 'SUCCESS'), true],
    ['long msgpack', msgpackMap(20, 'SUCCESS'), true],
    ['compact JSON of another state', '{"status":"FAILURE","result":"SUCCESS"}', false],
    ['JSON whose result looks like a meta', '{"result": {"status": "SUCCESS"}, "status": "FAILURE"}', false],
    ['JSON with a state that only starts with SUCCESS', '{"status": "SUCCESSFUL"}', false],
    ['JSON with a very long state', `{"status": "${'S'.repeat(200)}"}`, false],
    ['msgpack of another state', msgpackMap(6, 'FAILURE'), false],
    ['msgpack of a state that only starts with SUCCESS', msgpackMap(6, 'SUCCESSFUL'), false],
    ['an empty value', '', false],
    ['text that is not a result', 'rubbish', false],
    ['deeply nested JSON', '['.repeat(5000), false],
    ['JSON without a status', '{"__proto__": {"status": "SUCCESS"}}', false],
  ])('an existing value is kept only if its status is SUCCESS: %s', async (_what, stored, isSuccess) => {
    const { backend } = testBackend(url);
    await redis.command('SET', key('a'), stored);
    await backend.store(record('a', 'FAILURE', exception));
    const after = (await redis.commandBuffers('GET', key('a'))) as Buffer;
    if (isSuccess) expect(after).toEqual(Buffer.from(stored));
    else expect(after.toString()).toContain('{"status": "FAILURE", "result": {"exc_type"');
  });

  test.each(['yaml', 'msgpack'])(
    'a JSON backend reads a SUCCESS that was stored as %s, and does not overwrite it',
    async (serializer) => {
      const { backend } = testBackend(url, { meta: { acceptContent: ['json', serializer] } });
      await backend.store(record('a', 'SUCCESS', { deep: [1, 'ä'] }), { serializer });
      await backend.store(record('a', 'FAILURE', exception));
      const stored = (await redis.commandBuffers('GET', key('a'))) as Buffer;
      expect(stored[0]).not.toBe('{'.charCodeAt(0));
      expect(await backend.fetch('a')).toMatchObject({ status: 'SUCCESS', result: { deep: [1, 'ä'] } });
      await backend.store(record('b', 'SUCCESS', 2));
      expect(await backend.fetch('b')).toMatchObject({ status: 'SUCCESS', result: 2 });
    },
  );

  test.each(['yaml', 'msgpack'])(
    'a %s backend writes and reads results, and does not overwrite a SUCCESS',
    async (serializer) => {
      const { backend } = testBackend(url, { meta: { serializer } });
      await backend.store(record('a', 'STARTED', { pid: 1 }));
      await backend.store(record('a', 'SUCCESS', { text: 'status: SUCCESS', n: [1, 2.5, null] }));
      await backend.store(record('a', 'FAILURE', exception));
      const result = { text: 'status: SUCCESS', n: [1, 2.5, null] };
      expect(await backend.fetch('a')).toMatchObject({ taskId: 'a', status: 'SUCCESS', result });
      await Promise.all(['STARTED', 'RETRY', 'FAILURE'].map((state) => backend.store(record('b', state, exception))));
      expect((await backend.fetch('b')).status).toBe('FAILURE');
    },
  );

  test.each([
    [0, -1],
    [null, -1],
    [6000, 6000],
    [6000.9, 6000],
    [0.5, -1],
  ])('result_expires %j sets a TTL of %j', async (expiresSeconds, ttl) => {
    const { backend } = testBackend(url, { settings: { resultExpires: expiresSeconds } });
    await backend.store(record('a', 'SUCCESS', 1));
    expect(await lifetime(redis, key('a'))).toBe(ttl);
  });

  test('expiresSeconds overrides the TTL of one result, and must not be negative', async () => {
    const { backend } = testBackend(url);
    await backend.store(record('a', 'SUCCESS', 1), { expiresSeconds: 500 });
    await backend.store(record('b', 'SUCCESS', 1), { expiresSeconds: null });
    expect(await lifetime(redis, key('a'))).toBe(500);
    expect(await lifetime(redis, key('b'))).toBe(-1);
    await expect(backend.store(record('c', 'SUCCESS', 1), { expiresSeconds: -1 })).rejects.toBeInstanceOf(ConfigError);
  });

  test.each([-1, Number.NaN, Infinity])('result_expires %j throws ConfigError', (expiresSeconds) => {
    expect(() => testBackend(url, { settings: { resultExpires: expiresSeconds } })).toThrow(ConfigError);
  });

  test('an unserializable result and an empty task id are rejected, and the rest of the batch is stored', async () => {
    const { backend } = testBackend(url);
    const settled = await Promise.allSettled([
      backend.store(record('a', 'SUCCESS', () => 1)),
      backend.store(record('', 'SUCCESS', 1)),
      backend.store(record('b', 'SUCCESS', 1)),
    ]);
    expect(settled.map((one) => (one.status === 'rejected' ? (one.reason as Error).constructor : one.status))).toEqual([
      EncodeError,
      BackendError,
      'fulfilled',
    ]);
  });

  test('a result key of the wrong Redis type fails only that result in a batch', async () => {
    const { backend } = testBackend(url);
    await redis.command('RPUSH', key('id50'), 'x');
    const settled = await Promise.allSettled(
      Array.from({ length: 100 }, (_, i) => backend.store(record(`id${i}`, 'SUCCESS', i))),
    );
    expect(settled.flatMap(({ status }, i) => (status === 'rejected' ? [i] : []))).toEqual([50]);
    expect(String((settled[50] as PromiseRejectedResult).reason)).toMatch(/result of task id50 \(SUCCESS\).*WRONGTYPE/);
    expect(await redis.command('DBSIZE')).toBe(100);
  });

  test('1,000 results that are stored at once take five script calls', async () => {
    const { backend } = testBackend(url);
    await backend.store(record('first', 'SUCCESS', 1));
    await redis.command('CONFIG', 'RESETSTAT');
    await Promise.all(Array.from({ length: 1000 }, (_, i) => backend.store(record(`id${i}`, 'SUCCESS', i))));
    const stats = (await redis.command('INFO', 'commandstats')) as string;
    expect(/cmdstat_evalsha:calls=(\d+)/.exec(stats)?.[1]).toBe('5');
    expect(await redis.command('DBSIZE')).toBe(1001);
  });

  test('SUCCESS wins when two workers store different states for one task concurrently', async () => {
    const one = testBackend(url).backend;
    const two = testBackend(url).backend;
    const ids = Array.from({ length: 300 }, (_, i) => `id${i}`);
    await Promise.all(
      ids.flatMap((id, i) => [
        one.store(record(id, i % 2 ? 'FAILURE' : 'SUCCESS', exception)),
        two.store(record(id, i % 2 ? 'SUCCESS' : 'FAILURE', exception)),
        one.store(record(id, 'FAILURE', exception)),
      ]),
    );
    const metas = await one.fetchMany(ids);
    expect(metas.every((meta) => !(meta instanceof Error) && meta.status === 'SUCCESS')).toBe(true);
  });

  test('a backend with a key prefix stores and finds results under that prefix', async () => {
    const { backend } = testBackend(url, { keys: new ResultKeys('app') });
    await backend.store(record('a', 'SUCCESS', 1));
    expect(await redis.command('KEYS', '*')).toEqual(['app_celery-task-meta-a']);
    await expect(backend.wait('a', { timeoutMs: 60_000 })).resolves.toMatchObject({ result: 1 });
  });
});

describe('result_extended', () => {
  const extended = {
    name: 't.add',
    args: [1, 2],
    kwargs: { z: 3 },
    worker: 'w@host',
    retries: 1,
    queue: 'q',
    stampedHeaders: ['tag'],
    stamps: { tag: 'x' },
  };

  test('the name, arguments and other request fields are stored only when the setting is on', async () => {
    const { backend } = testBackend(url);
    await backend.store({ ...record('a', 'SUCCESS', 3), extended });
    expect((await backend.fetch('a')).extra).toEqual({});
    const second = testBackend(url, { meta: { extended: true } }).backend;
    await second.store({ ...record('b', 'SUCCESS', 3), extended });
    const stored = (await redis.command('GET', key('b'))) as string;
    expect(Object.keys(JSON.parse(stored) as object).slice(5)).toEqual([
      'name',
      'args',
      'kwargs',
      'worker',
      'retries',
      'queue',
      'stamped_headers',
      'tag',
      'task_id',
    ]);
  });
});

describe('reading', () => {
  test('a task without a stored result is PENDING', async () => {
    const { backend } = testBackend(url);
    expect(await backend.fetch('nobody')).toMatchObject({ taskId: 'nobody', status: 'PENDING', result: null });
  });

  test('fetchMany keeps the order of the ids, and returns an error in place of an unreadable result', async () => {
    const { backend } = testBackend(url);
    await backend.store(record('a', 'SUCCESS', 1));
    await redis.command('SET', key('bad'), 'rubbish');
    const metas = await backend.fetchMany(['a', 'nobody', 'bad', 'a']);
    expect(metas[0]).toMatchObject({ status: 'SUCCESS' });
    expect(metas[1]).toMatchObject({ status: 'PENDING' });
    expect(metas[2]).toBeInstanceOf(DecodeError);
    expect(metas[3]).toEqual(metas[0]);
    expect(await backend.fetchMany([])).toEqual([]);
  });

  test.each([
    ['rubbish', 'no JSON at all'],
    ['"text"', 'no object'],
    ['{"result": 1}', 'no status'],
    ['{"status": 7}', 'a status that is no string'],
    ['['.repeat(100_000), 'nesting'],
  ])('fetch and wait reject a malformed result with DecodeError (case %#)', async (stored) => {
    const { backend } = testBackend(url);
    await redis.command('SET', key('a'), stored);
    await expect(backend.fetch('a')).rejects.toBeInstanceOf(DecodeError);
    await expect(backend.wait('a', { timeoutMs: 60_000 })).rejects.toBeInstanceOf(DecodeError);
  });

  test('an unregistered __type__ makes wait fail in a final result, but not in a progress update', async () => {
    const { backend } = testBackend(url);
    const tell = async (status: string): Promise<void> => {
      const meta = JSON.stringify({ status, result: { __type__: 'cash', __value__: '5' }, task_id: 'a' });
      await redis.transaction([
        ['SET', key('a'), meta],
        ['PUBLISH', key('a'), meta],
      ]);
    };
    await tell('PROGRESS');
    const heard: unknown[] = [];
    const waiting = backend.wait('a', { timeoutMs: 60_000, onUpdate: ({ result }) => heard.push(result) });
    const failed = expect(waiting).rejects.toThrow(/unknown __type__ "cash": register it with registerType\(/);
    await until(() => heard.length === 1, 'the stored state is read');
    await tell('PROGRESS');
    await until(() => heard.length === 2, 'the published state is heard');
    expect(heard[1]).toEqual({ __type__: 'cash', __value__: '5' });
    await tell('SUCCESS');
    await failed;
    await expect(backend.wait('a', { timeoutMs: 60_000 })).rejects.toBeInstanceOf(DecodeError);
  });

  test('fetch reports WRONGTYPE for a result key of the wrong Redis type', async () => {
    const { backend } = testBackend(url);
    await redis.command('RPUSH', key('a'), 'x');
    await expect(backend.fetch('a')).rejects.toThrow(/WRONGTYPE/);
    expect(await backend.fetchMany(['a'])).toMatchObject([{ message: expect.stringContaining('WRONGTYPE') }]);
  });

  test('a serializer outside of result_accept_content is refused', async () => {
    const { backend } = testBackend(url, { meta: { serializer: 'yaml', acceptContent: ['json'] } });
    await backend.store(record('a', 'SUCCESS', 1));
    await expect(backend.fetch('a')).rejects.toMatchObject({ code: 'CELERIAC_CONTENT_DISALLOWED' });
  });

  test('forget deletes a result, and can be called twice', async () => {
    const { backend } = testBackend(url);
    await backend.store(record('a', 'SUCCESS', 1));
    await backend.forget('a');
    expect(await redis.command('EXISTS', key('a'))).toBe(0);
    await backend.forget('a');
  });
});

describe('waiting', () => {
  test('3,000 concurrent waits get their results with batched commands, and then unsubscribe', async () => {
    const { backend } = testBackend(url);
    const worker = testBackend(url).backend;
    const ids = Array.from({ length: 3000 }, (_, i) => `id${i}`);
    await worker.store(record('id0', 'SUCCESS', 0));
    await redis.command('CONFIG', 'RESETSTAT');
    const all = Promise.all(ids.map((id) => backend.wait(id, { timeoutMs: 60_000 })));
    await Promise.all(ids.map((id, i) => worker.store(record(id, 'SUCCESS', i))));
    expect((await all).map(({ result }) => result)).toEqual(ids.map((_, i) => i));
    const stats = (await redis.command('INFO', 'commandstats')) as string;
    expect(Number(/cmdstat_subscribe:calls=(\d+)/.exec(stats)?.[1])).toBeLessThanOrEqual(6);
    expect(Number(/cmdstat_mget:calls=(\d+)/.exec(stats)?.[1])).toBeLessThanOrEqual(18);
    expect(stats).not.toContain('cmdstat_get:');
    await until(async () => {
      const channels = (await redis.command('PUBSUB', 'CHANNELS', '*')) as string[];
      return channels.length === 0;
    }, 'every channel unsubscribed');
  });

  test('a result that is stored while the subscriber is disconnected is found after it reconnects', async () => {
    const { backend } = testBackend(url);
    const worker = testBackend(url).backend;
    const result = backend.wait('a', { timeoutMs: 60_000 });
    const later = backend.wait('b', { timeoutMs: 60_000 });
    const numsub = async (): Promise<unknown> => redis.command('PUBSUB', 'NUMSUB', key('a'));
    await until(async () => String(await numsub()) === `${key('a')},1`, 'the subscription');
    // One transaction kills the subscriber and stores the result, so the publish has no subscriber.
    await redis.transaction([
      ['CLIENT', 'KILL', 'TYPE', 'pubsub'],
      ['SET', key('a'), '{"status": "SUCCESS", "result": "meanwhile"}'],
      ['PUBLISH', key('a'), '{"status": "SUCCESS", "result": "meanwhile"}'],
    ]);
    await expect(result).resolves.toMatchObject({ result: 'meanwhile' });
    await worker.store(record('b', 'FAILURE', exception));
    await expect(later).resolves.toMatchObject({ status: 'FAILURE', result: exception });
  });

  test('wait does not miss a result that is stored just as the wait starts', async () => {
    const { backend } = testBackend(url);
    const worker = testBackend(url).backend;
    for (let round = 0; round < 100; round += 1) {
      const stores = [worker.store(record(`r${round}`, 'SUCCESS', round))];
      for (let turns = round % 10; turns > 0; turns -= 1) await new Promise((resolve) => setImmediate(resolve));
      expect(await backend.wait(`r${round}`, { timeoutMs: 60_000 })).toMatchObject({ result: round });
      await Promise.all(stores);
    }
  });
});

test('close writes the pending results, rejects open waits and closes all connections', async () => {
  const { backend } = testBackend(url, { closeTimeoutMs: 60_000 });
  const waiting = backend.wait('never');
  const rejected = expect(waiting).rejects.toBeInstanceOf(BackendError);
  await until(async () => String(await redis.command('CLIENT', 'LIST')).includes('name=waiter'), 'the subscriber');
  const stores = Array.from({ length: 500 }, (_, i) => backend.store(record(`id${i}`, 'SUCCESS', i)));
  await backend.close();
  await Promise.all(stores);
  await rejected;
  expect(await redis.command('DBSIZE')).toBe(500);
  await until(
    async () => !/name=(backend|waiter)/.test(String(await redis.command('CLIENT', 'LIST'))),
    'no connection',
  );
  await expect(backend.store(record('late', 'SUCCESS', 1))).rejects.toBeInstanceOf(BackendError);
  await backend.close();
});
