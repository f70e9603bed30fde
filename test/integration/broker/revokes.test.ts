/** Finds out from Redis which messages are revoked. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { DEFAULT_PRIORITY_STEPS } from '../../../src/broker/base/priorities.ts';
import { RevokeSearch, type RevokeSearchOptions } from '../../../src/broker/control/revoke-search.ts';
import { RevokedStore } from '../../../src/broker/control/revoked-store.ts';
import { SEARCH_LIST, SEARCH_UNACKED } from '../../../src/broker/places/scripts.ts';
import { entryText } from '../../../src/protocol/redelivery.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
});

test.each<[stamps: Record<string, unknown>, isRevoked: boolean]>([
  [{ tenant: 'a' }, true],
  [{ run: 1, tenant: ['b', 'a'] }, true],
  [{ tenant: 'b' }, false],
  [{ other: 'a' }, false],
])('after a revoke of the stamp tenant=a, a task with the stamps %j is revoked: %s', async (stamps, isRevoked) => {
  const store = new RevokedStore({ redis, keys, expiresSeconds: 3600, maxSize: 10 });
  await store.storeStamps('tenant', ['a']);
  expect(await store.has('id', Object.entries(stamps))).toBe(isRevoked);
});

const messageOf = (id: string): string => envelope({ headers: { task: 't', id } });

async function park(id: string): Promise<void> {
  await redis.command('HSET', keys.unacked, id, entryText(messageOf(id), 'celery'));
  for (const set of [keys.unackedIndex, keys.parked('celery')]) await redis.command('ZADD', set, 9e9, id);
}

/** Returns a search in which the task `x1` is revoked. */
async function openSearch(nextCheck: RevokeSearchOptions['nextCheck'] = async () => undefined) {
  const proxy = await Proxy.start(url);
  const proxied = testPort(proxy.url);
  await proxied.connect();
  const stopping = new AbortController();
  onCleanup(() => stopping.abort());
  const log: string[] = [];
  const found: unknown[] = [];
  const search = new RevokeSearch({
    redis: proxied,
    settings: { keys, prioritySteps: DEFAULT_PRIORITY_STEPS },
    logger: keepingLogger(log),
    signal: stopping.signal,
    queues: () => ['celery'],
    nextCheck,
    isRevoked: ({ taskId }) => taskId === 'x1',
    found: async (messages) => void found.push(...messages),
  });
  return { search, proxy, log, found };
}

test('a search for a revoked ETA task that Redis refuses is logged, and repeated until it finds the task', async () => {
  await park('x1');
  const { search, proxy, log, found } = await openSearch();
  proxy.fail(([name]) => name?.toUpperCase() === 'EVALSHA');
  search.searchFor(['x1']);
  await until('the error', () => log.length > 0);
  proxy.fail(null);
  await until('the recovery', () => log.some((line) => line.startsWith('INFO')));
  expect(found).toMatchObject([{ taskId: 'x1', place: 'parked' }]);
  expect(log.filter((line) => !line.startsWith('DEBUG'))).toEqual([
    expect.stringMatching(/^ERROR Cannot search the queues for revoked tasks: .*MISCONF/u),
    expect.stringMatching(/^INFO Searching the queues for revoked tasks works again, after \d+\.\d s$/u),
  ]);
});

test('a revoked ETA task is found although the check of the stored revokes fails', async () => {
  await park('x1');
  const { search, log, found } = await openSearch(() => Promise.reject(new Error('refused')));
  search.searchFor(['x1']);
  await until('the error', () => log.length > 0);
  expect(found).toMatchObject([{ taskId: 'x1' }]);
  expect(log[0]).toBe('ERROR Cannot search the queues for revoked tasks: refused');
});

test.each(['taken from a long list', 'requeued from a large unacked'])(
  'a check sees a message that is %s during the search',
  async (how) => {
    const isTaken = how.startsWith('taken');
    for (const id of ['other', 'moves']) await (isTaken ? redis.command('LPUSH', 'celery', messageOf(id)) : park(id));
    const seen = new Set<string | null>();
    let isSaved = false;
    const check = { terms: ['moves'], maxDelayMs: 1000, save: async () => void (isSaved = true) };
    const { search, proxy } = await openSearch(async () =>
      isSaved ? undefined : { ...check, note: ({ taskId }) => void seen.add(taskId) },
    );
    const reading = proxy.hold('command', calls(isTaken ? SEARCH_LIST : SEARCH_UNACKED));
    search.searchFor([]);
    const held = await reading;
    if (isTaken) await redis.command('LPOP', 'celery').then(() => park('moves'));
    else
      await redis.pipeline([
        ['HDEL', keys.unacked, 'moves'],
        ['RPUSH', 'celery', messageOf('moves')],
      ]);
    held.pass();
    await until('the check to be saved', () => isSaved);
    expect([...seen]).toEqual(['moves']);
  },
);
