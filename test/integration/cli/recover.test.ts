/**
 * With no celeriac worker alive, `celeriac recover` requeues the messages of dead workers for Python workers to take.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile, type ExecException } from 'node:child_process';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { decodeEnvelope } from '../../../src/protocol/envelope.ts';
import { suspendMessage } from '../../../src/protocol/waits.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});

/** Avoids spawnSync, because a process that holds a lease is ended if its event loop blocks for too long. */
function recover(...args: string[]): Promise<{ code: ExecException['code']; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [main, '-b', url, 'recover', ...args], (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : error.code, stdout, stderr }),
    );
  });
}

const message = (tag: string): string => envelope({}, { delivery_tag: tag });

/** Starts a worker's channel. `die` ends it, and lets its lease run out. */
async function startDying(queue: string) {
  const proxy = await Proxy.start(url);
  const { channel, deliveries } = testChannel(proxy.url, {
    queues: [{ name: queue, exchange: queue, exchangeType: 'direct', routingKey: queue }],
  });
  await channel.start();
  const die = async (): Promise<void> => {
    channel.destroy();
    // The lease thread outlives that call, and could still renew the lease.
    proxy.refuse(true);
    for (const key of [keys.members, keys.consumers(queue)]) await redis.command('ZADD', key, 1, channel.instance);
  };
  return { deliveries, die };
}

test('recover requeues every message that dead workers had taken, and skips live workers', async () => {
  // Long intervals keep the live worker from recovering the messages itself, and from being declared dead.
  const living = testChannel(url, {
    queues: [{ name: 'q', exchange: 'q', exchangeType: 'direct', routingKey: 'q' }],
    leaseSeconds: 600,
    recoveryIntervalSeconds: 600,
  });
  await living.channel.start();
  await redis.command('LPUSH', 'q', message('alive'));
  await until('taken', () => living.deliveries.length === 1);
  const dying = await startDying('celery');
  await redis.command('LPUSH', 'celery', message('held'), message('parked'));
  await until('delivered', () => dying.deliveries.length === 2);
  await dying.deliveries.find(({ field }) => field === 'parked')?.park(Date.now() / 1000 + 3600);
  await dying.die();
  // These messages arrived after their instance was recovered, so no member record refers to them.
  await redis.command('LPUSH', keys.inbox('buried', 'celery:x'), message('inbox'));
  await redis.command('LPUSH', keys.aside('buried'), `6:celery${message('aside')}`);

  const { code, stdout, stderr } = await recover();
  expect([code, stdout, stderr]).toEqual([0, '4 messages requeued.\n', expect.stringContaining('Recovered')]);
  const note = /Skipped 1 worker whose lease has not expired: \S+\. If .* run this command again in (\d+) seconds\./u;
  expect(Number(note.exec(stderr)?.[1])).toBeGreaterThan(300);
  const tags = async (queue: string): Promise<string[]> =>
    ((await redis.command('LRANGE', queue, 0, -1)) as string[])
      .map((raw) => (JSON.parse(raw) as { properties: { delivery_tag: string } }).properties.delivery_tag)
      .sort();
  expect([await tags('celery'), await tags('celery:x')]).toEqual([['aside', 'held', 'parked'], ['inbox']]);
  expect(await living.deliveries[0]?.ack()).toBe(true);
  const own = (await redis.command('KEYS', 'celeriac:*')) as string[];
  expect(own.filter((key) => /:(held|inbox|aside|parked):/.test(key))).toEqual([]);
  await living.channel.stopTaking();
  await living.channel.leave();
  expect(await recover('--json')).toMatchObject({ stdout: '{"messages":0}\n', stderr: '' });
});

test('recover requeues tasks that wait for a limit unchanged and in order', async () => {
  const queue = 'reports:big';
  const sent = ['first', 'second'].map((tag) => ({ tag, text: message(tag) }));
  for (const [i, { tag, text }] of sent.entries()) {
    await redis.command('HSET', keys.unacked, tag, `[${text}, "", "${queue}"]`);
    for (const key of [keys.unackedIndex, keys.waiting(queue)]) await redis.command('ZADD', key, 9e9 + i, tag);
  }
  expect((await recover('--json')).stdout).toBe('{"messages":2}\n');
  expect(await redis.command('LRANGE', queue, 0, -1)).toEqual(sent.map(({ text }) => text).reverse());
  expect(await redis.command('EXISTS', keys.waiting(queue), keys.unacked)).toBe(0);
});

test('recover requeues an interrupted task ahead of the tasks that waited for its limit', async () => {
  const queue = 'imports';
  const dying = await startDying(queue);
  await redis.command('LPUSH', queue, message('interrupted'));
  await until('delivered', () => dying.deliveries.length === 1);
  await dying.die();
  await redis.command('HSET', keys.unacked, 'waited', `[${message('waited')}, "", "${queue}"]`);
  for (const key of [keys.unackedIndex, keys.waiting(queue)]) await redis.command('ZADD', key, 9e9, 'waited');

  expect((await recover('--json')).stdout).toBe('{"messages":2}\n');
  expect(await redis.command('LINDEX', queue, -1)).toContain('interrupted');
});

test('recover leaves suspended tasks parked, unless --suspended hands them to Python', async () => {
  const queue = 'approvals';
  const waits = { steps: [], calls: [], values: ['approval'], untilMs: null, idleMs: 0 };
  for (const tag of ['plain', 'suspended-1', 'suspended-2']) {
    const raw = message(tag);
    const text = tag === 'plain' ? raw : suspendMessage(raw, decodeEnvelope(raw), waits, undefined);
    await redis.command('HSET', keys.unacked, tag, `[${text}, "", "${queue}"]`);
    for (const key of [keys.unackedIndex, keys.parked(queue)]) await redis.command('ZADD', key, 9e9, tag);
  }
  expect(await recover()).toEqual({
    code: 0,
    stdout: '1 message requeued.\n',
    stderr: expect.stringMatching(/^Left 2 suspended tasks for the next celeriac worker.*--suspended/u),
  });
  expect(await redis.command('ZRANGE', keys.parked(queue), 0, -1)).toEqual(['suspended-1', 'suspended-2']);
  expect(await redis.command('SMEMBERS', keys.unattended)).toEqual([queue]);
  expect(await recover('--suspended')).toEqual({ code: 0, stdout: '2 messages requeued.\n', stderr: '' });
  expect(await redis.command('LLEN', queue)).toBe(3);
});

test('recover rejects --dry-run without --orphans', async () => {
  const { code, stderr } = await recover('--dry-run');
  expect(code).not.toBe(0);
  expect(stderr).toContain('--orphans');
});
