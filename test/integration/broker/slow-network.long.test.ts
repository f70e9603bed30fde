/** A worker's connection to Redis over a network that silently drops connections or has little bandwidth. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { envelope, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { onCleanup } from '../../support/fixture.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { SlowLine } from '../../support/slow-network.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
let server: TestServer;
let url: string;
let line: SlowLine;
let admin: RedisPort;

beforeEach(async () => {
  server = await startServer();
  url = `${server.url}/0`;
  line = await SlowLine.start(url);
  admin = testPort(url);
});

async function start(at: string, overrides: Parameters<typeof testChannel>[1] = {}): Promise<TestChannel> {
  const started = testChannel(at, { leaseSeconds: 12, recoveryIntervalSeconds: 0.2, ...overrides });
  await started.channel.start();
  return started;
}

test('a worker keeps its lease and its messages when the network silently drops its connections', async () => {
  const far = await start(line.url);
  await admin.command('LPUSH', 'celery', envelope());
  await until('it is taken', () => far.deliveries.length === 1);
  const { instance } = far.channel;
  await until('it is held', async () => Number(await admin.command('ZCARD', keys.held(instance))) === 1);
  const near = await start(url);
  const leaseEnd = async (): Promise<number> => Number(await admin.command('ZSCORE', keys.members, instance));
  line.forgetAll();
  const end = await leaseEnd();
  await until('the lease has run out, but for renewals since', async () => {
    const [seconds] = (await admin.command('TIME')) as string[];
    return Number(seconds) > end + 1;
  });
  expect(await leaseEnd()).toBeGreaterThan(end);
  expect(near.deliveries).toEqual([]);
  expect(await far.deliveries[0]?.ack()).toBe(true);
  expect(far.channel.leaseLosses).toBe(0);
});

test('a client reconnects after a silently dropped connection, but keeps waiting for a suspended server', async () => {
  const connection = { probeAfterMs: 300, backoff: { startMs: 10, stepMs: 10, maxMs: 100, jitter: 0 } };
  const port = openRedis(parseRedisTarget(line.url), connection);
  onCleanup(() => port.destroy());
  const losses: string[] = [];
  port.on('lost', (error) => losses.push(String(error?.message)));
  await port.command('SET', 'n', 1);

  line.forgetAll();
  expect(await port.command('INCR', 'n')).toBe(2);
  expect(losses.splice(0)).toEqual([expect.stringContaining('the server responds on a new connection')]);

  // Suspend the server for ten times `probeAfterMs`.
  process.kill(server.pid, 'SIGSTOP');
  setTimeout(() => process.kill(server.pid, 'SIGCONT'), 3000);
  expect(await port.command('INCR', 'n')).toBe(3);
  expect(losses).toEqual([]);
});

test('one silently dropped connection makes idle connections to the same address check and reconnect too', async () => {
  const options = {
    probeAfterMs: 300,
    healthCheckMs: null,
    backoff: { startMs: 10, stepMs: 10, maxMs: 100, jitter: 0 },
  };
  const port = openRedis(parseRedisTarget(line.url), options);
  const otherUrl = new URL(line.url);
  otherUrl.pathname = '/1';
  const idle = openRedis(parseRedisTarget(otherUrl.href), options);
  const listening = openSubscriber(parseRedisTarget(line.url), options);
  const elsewhere = openRedis(parseRedisTarget(url), options);
  for (const each of [port, idle, listening, elsewhere]) onCleanup(() => each.destroy());
  await Promise.all([port.connect(), idle.connect(), listening.subscribe('news'), elsewhere.connect()]);
  const lost: string[] = [];
  for (const [name, connection] of Object.entries({ port, idle, listening, elsewhere }))
    connection.on('lost', () => lost.push(name));
  const heard: string[] = [];
  listening.onMessage((_channel, payload) => heard.push(payload.toString()));

  line.forgetAll();
  expect(await port.command('SET', 'n', 1)).toBe('OK');
  await until('the others are found', () => lost.length === 3 && idle.isReady && listening.isReady);
  expect(lost.sort()).toEqual(['idle', 'listening', 'port']);
  await port.command('PUBLISH', 'news', 'again');
  await until('it is heard', () => heard.length > 0);
  expect(heard).toEqual(['again']);
});
