/**
 * Regression tests for corrupt messages that the fuzz test found. Each is delivered or quarantined, and leaves no hold
 * behind.
 */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, stopChannel, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;
let opened: TestChannel;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});

beforeEach(async () => {
  await redis.command('FLUSHDB');
  opened = testChannel(url);
  onCleanup(() => stopChannel(opened.channel));
});

async function quarantined(): Promise<Buffer[]> {
  const stream = (await redis.commandBuffers('XRANGE', keys.quarantine, '-', '+')) as [Buffer, Buffer[]][];
  return stream.map(([, fields]) => fields[fields.findIndex((name) => name.toString() === 'message') + 1] as Buffer);
}

test('a message whose delivery tag is not UTF-8 becomes a dead letter', async () => {
  const text = envelope({}, { delivery_tag: 'tag-' });
  const raw = Buffer.concat([
    ...text.split(/(?<=tag-)/).flatMap((part) => [Buffer.from(part), Buffer.from([0xff])]),
  ]).subarray(0, -1);
  await redis.command('LPUSH', 'celery', raw);
  await opened.channel.start();
  await until('quarantined', async () => (await quarantined()).length === 1);
  expect((await quarantined())[0]).toEqual(raw);
  expect(await redis.command('EXISTS', keys.unacked, keys.unackedIndex)).toBe(0);
});

test('a message with a non-ASCII delivery tag can be acknowledged', async () => {
  await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'märz' }));
  await opened.channel.start();
  await until('delivered', () => opened.deliveries.length === 1);
  expect(await opened.deliveries[0]?.ack()).toBe(true);
  expect(await redis.command('EXISTS', keys.unacked, keys.unackedIndex)).toBe(0);
});

test('two messages with empty delivery tags are delivered and acknowledged separately', async () => {
  for (const id of ['a', 'b'])
    await redis.command('LPUSH', 'celery', envelope({ headers: { id } }, { delivery_tag: '' }));
  await opened.channel.start();
  await until('delivered', () => opened.deliveries.length === 2);
  const [first, second] = opened.deliveries;
  expect(first?.field).not.toBe('');
  expect(second?.field).not.toBe(first?.field);
  for (const delivery of opened.deliveries) expect(await delivery.ack()).toBe(true);
  expect(await redis.command('EXISTS', keys.unacked, keys.unackedIndex)).toBe(0);
});

test('a message with an infinite priority, which Python cannot restore, becomes a dead letter', async () => {
  const raw = envelope().replace('"priority":0', '"priority":1e999');
  await redis.command('LPUSH', 'celery', raw);
  await opened.channel.start();
  await until('quarantined', async () => (await quarantined()).length === 1);
  expect((await quarantined())[0]?.toString()).toBe(raw);
  expect(await redis.command('EXISTS', keys.unacked, keys.unackedIndex)).toBe(0);
});

test('a repaired message from a blocking pop is stored in unacked with its original queue', async () => {
  await opened.channel.start();
  await until('it waits', async () => ((await redis.command('CLIENT', 'LIST')) as string).includes('cmd=blmove'));
  await redis.command('LPUSH', 'celery', envelope({ headers: null }));
  await until('delivered', () => opened.deliveries.length === 1);
  expect(opened.deliveries[0]?.queue).toBe('celery');
  const [entry] = (await redis.command('HVALS', keys.unacked)) as string[];
  expect(entry).toMatch(/, "", "celery"\]$/);
});
