/**
 * A unique task holds its key from the moment it is sent, in any queue. A message that no longer exists holds no key.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Celeriac, group, type AsyncResult } from '../../../../src/index.ts';
import { SEND_UNIQUE } from '../../../../src/features/admission/unique/scripts.ts';
import { Uniques } from '../../../../src/features/admission/unique/uniques.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { until } from '../../../support/until.ts';
import { admissionKeys } from '../../../../src/features/admission/keys.ts';

const keys = new BrokerKeys();
/** The results of two consecutive calls if the second is received first. Null means that the call does not run. */
const KINDS = {
  'skip.done': [1, null],
  'join.done': [1, 1],
  'after.done': [null, 2],
  'skip.started': [1, null],
  'join.started': [1, 1],
  'after.started': [null, 2],
} as const;

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  client = app();
  // Simulate a worker that consumes this queue but is too busy to take its messages.
  await redis.command('ZADD', keys.consumers('slow'), 1e11, 'busy');
});

function app(name = 'unique'): Celeriac {
  const made = autoClose(new Celeriac(name, { brokerUrl: url, resultBackend: url }));
  for (const kind of Object.keys(KINDS)) {
    const [onDuplicate, end] = kind.split('.') as ['skip', 'done'];
    const unique = { by: 'key', until: end, onDuplicate };
    made.task(kind, { unique }, (key: unknown, write: number) => (key === null ? 0 : write));
  }
  return made;
}

async function startWorker(queue: string): Promise<void> {
  autoClose(await startTestWorker(app(), { queues: [queue], hostname: `${queue}@%h` }));
}

const send = (queue: string, write: number, key: unknown = 'a', kind = 'skip.done', options = {}) =>
  client.sendTask<number>(kind, { args: [key, write], queue, ...options });
const outcome = (sent: AsyncResult<number>): Promise<number | null> =>
  sent.get({ timeout: 60 }).catch((error: unknown) => {
    expect(String(error)).toContain('duplicate');
    return null;
  });
const outcomes = (sent: readonly AsyncResult<number>[]): Promise<(number | null)[]> => Promise.all(sent.map(outcome));

test('unique calls in two queues are ordered by send time, even if the second is received first', async () => {
  const sent = new Map<string, AsyncResult<number>[]>();
  for (const kind of Object.keys(KINDS))
    sent.set(kind, [await send('slow', 1, 'a', kind), await send('fast', 2, 'a', kind)]);
  await startWorker('fast');
  const second = (kind: keyof typeof KINDS): AsyncResult<number> => sent.get(kind)?.[1] as AsyncResult<number>;
  for (const kind of ['skip.done', 'skip.started'] as const) expect(await outcome(second(kind))).toBeNull();
  // The newest call wins, and does not wait for calls that have not started.
  for (const kind of ['after.done', 'after.started'] as const) expect(await outcome(second(kind))).toBe(2);
  // The record must outlive later runs, so that an older call is rejected even if it arrives hours later.
  expect(await outcome(await send('fast', 3, 'a', 'after.done'))).toBe(3);
  expect(await redis.command('TTL', admissionKeys.unique(keys, 'after.done:a'))).toBeGreaterThan(80_000);
  await startWorker('slow');
  for (const [kind, both] of sent) expect([kind, await outcomes(both)]).toEqual([kind, KINDS[kind as 'skip.done']]);
  expect(await redis.command('HLEN', admissionKeys.uniques(keys))).toBe(0);
});

test('the first call holds the unique key, even if a duplicate has a higher priority', async () => {
  const sent = [await send('fast', 1, 'a', 'skip.done', { priority: 9 }), await send('fast', 2)];
  await startWorker('fast');
  expect(await outcomes(sent)).toEqual([1, null]);
});

test('a call holds its unique key while it is queued behind 1,500 other messages', async () => {
  await group(Array.from({ length: 1500 }, () => client.signature('other', { queue: 'slow' }))).applyAsync();
  await send('slow', 1);
  await startWorker('fast');
  // The second duplicate is sent after the first search of the queue, so it must wait for the next search.
  for (const write of [2, 3]) expect(await outcome(await send('fast', write))).toBeNull();
});

test('the periodic cleanup deletes the unique keys of purged messages', async () => {
  await group(Array.from({ length: 600 }, (_, i) => client.signature('skip.done', { args: [i, i] }))).applyAsync();
  await send('slow', 1, 'stays');
  await redis.command('DEL', 'celery');
  await new Uniques(redis, { keys, prioritySteps: [0] }).sweep(false);
  expect(await redis.command('HKEYS', admissionKeys.uniques(keys))).toEqual(['skip.done:stays']);
});

test('a duplicate is detected even if its sender, like Python, does not know the unique option', async () => {
  const other = autoClose(new Celeriac('other', { brokerUrl: url, resultBackend: url }));
  const first = await send('slow', 1);
  const second = await other.sendTask<number>('skip.done', { kwargs: { key: 'a', write: 2 }, queue: 'fast' });
  await startWorker('fast');
  expect(await outcome(second)).toBeNull();
  await startWorker('slow');
  expect(await outcome(first)).toBe(1);
});

test('a call loses its unique key if it is purged, revoked, expired, or in a queue without consumers', async () => {
  const lost = {
    purged: await send('purged', 1, 'purged'),
    revoked: await send('slow', 1, 'revoked'),
    expired: await send('slow', 1, 'expired', 'skip.done', { expires: 0.001 }),
    forgotten: await send('nobody', 1, 'forgotten'),
  };
  await redis.command('ZADD', keys.consumers('purged'), 1e11, 'busy');
  await redis.command('DEL', 'purged');
  await startWorker('fast');
  await lost.revoked.revoke();
  const next = await Promise.all(Object.keys(lost).map((key) => send('fast', 2, key)));
  expect(await outcomes(next)).toEqual([2, 2, 2, 2]);
  // This call is a duplicate, because another call with its key has run since it was sent.
  await startWorker('nobody');
  expect(await outcome(lost.forgotten)).toBeNull();
  expect(await redis.command('HLEN', admissionKeys.uniques(keys))).toBe(0);
});

test.each(['skip', 'join', 'after'])(
  'revoking a call that waits for its ETA releases its unique key (onDuplicate: %s)',
  async (mode) => {
    const kind = `${mode}.done`;
    await startWorker('fast');
    const first = await send('fast', 1, 'a', kind, { countdown: 3600 });
    await until('it to wait', async () => (await redis.command('ZCARD', keys.parked('fast'))) === 1);
    await first.revoke();
    expect(await outcome(await send('fast', 2, 'a', kind))).toBe(2);
  },
);

test('a call keeps its unique key if its worker is killed before acknowledging it', async () => {
  const first = await send('slow', 1);
  const message = (await redis.command('RPOP', 'slow')) as string;
  const tag = (JSON.parse(message) as { properties: { delivery_tag: string } }).properties.delivery_tag;
  await redis.command('HSET', keys.unacked, tag, `[${message}, "", "slow"]`);
  await startWorker('fast');
  expect(await outcome(await send('fast', 2))).toBeNull();
  await redis.transaction([
    ['HDEL', keys.unacked, tag],
    ['RPUSH', 'slow', message],
  ]);
  await startWorker('slow');
  expect(await outcome(first)).toBe(1);
});

test('a call takes its unique key even if it has date arguments, uses msgpack or compression, or is large', async () => {
  const date = new Date(0);
  const sent = [
    await send('slow', 1, date),
    await send('slow', 1, 'zipped', 'skip.done', { compression: 'zlib', serializer: 'msgpack' }),
    await send('slow', 1, 'long', 'skip.done', { kwargs: { more: 'x'.repeat(200_000) } }),
  ];
  // The holder's record contains no copy of its message.
  expect(await redis.command('HSTRLEN', admissionKeys.uniques(keys), 'skip.done:long')).toBeLessThan(300);
  const taken = (await redis.command('HKEYS', admissionKeys.uniques(keys))) as string[];
  await startWorker('fast');
  expect(await outcome(await send('fast', 2, date))).toBeNull();
  expect(taken).toHaveLength(sent.length);
  expect(taken).toContain('skip.done:zipped');
  const answers = await client.control.inspect({ timeout: 30, limit: 1 }).request('limits');
  expect(Object.values(answers ?? {})[0]).toMatchObject({ 'unique/skip.done': { taken: { zipped: sent[1]?.id } } });
});

test("with onDuplicate 'after', a call that is sent again after a lost reply does not replace a newer one", async () => {
  const proxy = await Proxy.start(url);
  const far = autoClose(new Celeriac('far', { brokerUrl: proxy.url, resultBackend: url }));
  far.task('after.done', { unique: { by: 'key', onDuplicate: 'after' } }, (key: string, _write: number) => key);
  await send('celery', 1, 'a', 'after.done');
  const sending = proxy.hold('reply', calls(SEND_UNIQUE));
  const older = far.sendTask<number>('after.done', { args: ['a', 2] });
  const held = await sending;
  const newer = await send('celery', 3, 'a', 'after.done');
  held.cut();
  await older;
  await startWorker('celery');
  expect(await outcome(newer)).toBe(3);
});

test('the expired record of a waiting call is deleted, even if other calls still wait for its unique key', async () => {
  const uniques = new Uniques(redis, { keys, prioritySteps: [0] });
  const sentAt = String(Date.now() / 1000 - 2 * 86_400);
  const call = { key: 'k', queue: 'celery', instance: 'w', onDuplicate: 'join', isUntilStarted: false } as const;
  await redis.command('ZADD', keys.members, 1e11, 'w');
  for (const id of ['holder', 'purged', 'waits']) {
    await redis.command('HSET', keys.unacked, id, '[]');
    await redis.command('ZADD', keys.unackedIndex, 1, id);
    await uniques.enter({ ...call, id, tag: id, sentAt });
  }
  expect(await redis.command('HLEN', admissionKeys.waitingUnique(keys, 'k'))).toBe(2);
  // This key expires a day after a worker last checked the call.
  await redis.command('DEL', admissionKeys.awaitedUnique(keys, 'purged'));
  await uniques.wake('k');
  expect(await redis.command('HKEYS', admissionKeys.waitingUnique(keys, 'k'))).toEqual(['waits']);
});

test('a unique call is queued once after a lost reply, and a send that Redis rejects takes no key', async () => {
  const proxy = await Proxy.start(url);
  const far = autoClose(new Celeriac('far', { brokerUrl: proxy.url, resultBackend: 'disabled' }));
  const task = far.task('skip.done', { unique: { by: 'key' } }, (key: string) => key);
  const losing = proxy.lose('reply', calls(SEND_UNIQUE));
  await task.delay('a');
  await losing;
  expect(await redis.command('LLEN', 'celery')).toBe(1);
  await redis.command('CONFIG', 'SET', 'maxmemory', 1);
  const refused = await Promise.allSettled(['b', 'c'].map((key) => task.delay(key)));
  await redis.command('CONFIG', 'SET', 'maxmemory', 0);
  expect(refused).toMatchObject([{ reason: { reply: 'OOM' } }, { reason: { reply: 'OOM' } }]);
  // A call that cannot be pushed to its queue does not fail the rest of the batch.
  await redis.command('SET', 'no-list', '');
  const queues = ['celery', 'no-list', 'celery'];
  const sent = await Promise.allSettled(
    queues.map((queue, i) => far.sendTask('skip.done', { args: [String(i)], queue })),
  );
  expect(sent.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  expect(await redis.command('LLEN', 'celery')).toBe(3);
  expect(await redis.command('HLEN', admissionKeys.uniques(keys))).toBe(3);
});

test('sending 1,000 unique calls at once takes fewer than 12 script calls', async () => {
  await send('celery', 0, 'first');
  await redis.command('CONFIG', 'RESETSTAT');
  await group(Array.from({ length: 1000 }, (_, i) => client.signature('skip.done', { args: [i, i] }))).applyAsync();
  const stats = String(await redis.command('INFO', 'commandstats'));
  expect(Number(/cmdstat_evalsha:calls=(\d+)/.exec(stats)?.[1])).toBeLessThan(12);
  expect(await redis.command('HLEN', admissionKeys.uniques(keys))).toBe(1001);
});
