/** Finds out from Redis which messages are revoked. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { DEFAULT_PRIORITY_STEPS } from '../../../src/broker/base/priorities.ts';
import { RevokeSearch } from '../../../src/broker/control/revoke-search.ts';
import { RevokedStore } from '../../../src/broker/control/revoked-store.ts';
import { entryText } from '../../../src/protocol/redelivery.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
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

test('a search for a revoked ETA task that Redis refuses is logged, and repeated until it finds the task', async () => {
  await redis.command('HSET', keys.unacked, 'tag', entryText(envelope({ headers: { task: 't', id: 'x1' } }), 'celery'));
  for (const set of [keys.unackedIndex, keys.parked('celery')]) await redis.command('ZADD', set, 9e9, 'tag');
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
    isRevoked: ({ taskId }) => taskId === 'x1',
    found: async (messages) => void found.push(...messages),
  });
  proxy.fail(([name]) => name?.toUpperCase() === 'EVALSHA');
  search.searchFor(['x1']);
  await until('the error', () => log.length > 0);
  proxy.fail(null);
  await until('the recovery', () => log.some((line) => line.startsWith('INFO')));
  expect(found).toMatchObject([{ taskId: 'x1', place: 'parked' }]);
  expect(log.filter((line) => !line.startsWith('DEBUG'))).toEqual([
    expect.stringMatching(/^ERROR Cannot search Redis for revoked tasks: .*MISCONF/u),
    expect.stringMatching(/^INFO Searching Redis for revoked tasks works again, after \d+\.\d s$/u),
  ]);
});
