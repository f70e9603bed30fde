/** Redis has run a write, but its reply is lost with the connection, so the write is sent again. */
import { beforeEach, expect, test } from '@jest/globals';
import type { RedisBackend } from '../../../src/backend/redis/redis-backend.ts';
import { useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { testBackend } from './harness.ts';

const server = useRedis();
let proxy: Proxy;
let backend: RedisBackend;

beforeEach(async () => {
  proxy = await Proxy.start(server.freshDb());
  ({ backend } = testBackend(proxy.url));
});

async function losingReply(key: string, write: () => Promise<void>): Promise<void> {
  await Promise.all([proxy.lose('reply', (command) => command.includes(key)), write()]);
}

test('a task that is added to a chord increases its size only once, even if the reply from Redis is lost', async () => {
  const { chords } = backend;
  const add = (taskId: string): Promise<string> =>
    chords.add({ groupId: 'g', groupIndex: 0, taskId, state: 'SUCCESS', result: 1 }, taskId);
  await chords.setSize('g', 1);
  await losingReply('celery-taskset-meta-g.t', () => chords.addToSize('g'));
  await chords.addToSize('g');
  expect(await chords.size('g')).toBe(3);
  expect([await add('a'), await add('b'), await add('c')]).toEqual(['counted', 'counted', 'complete']);
  await chords.end('g', 'c', 'sent');
  expect(await backend.redis.command('KEYS', '*')).toEqual(['celery-taskset-meta-g.c']);
});

test('append adds its lines once after a lost reply, and a later call can add the same lines', async () => {
  const { values, redis } = backend;
  await losingReply('log', () => values.append('log', ['a', 'b'], 3, 600));
  expect(await redis.command('LRANGE', 'log', 0, -1)).toEqual(['a', 'b']);
  await values.append('log', ['a', 'b'], 3, 600);
  expect(await redis.command('LRANGE', 'log', 0, -1)).toEqual(['b', 'a', 'b']);
  expect(await redis.command('KEYS', '*')).toEqual(['log']);
  expect(await redis.command('TTL', 'log')).toBeGreaterThan(0);
});
