/** A migration keeps its messages in `unacked` at the source until the destination has them. */
import { beforeEach, expect, test } from '@jest/globals';
import { migrate } from '../../../src/broker/admin/migration.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { brokerSettings, type BrokerSettings } from '../../../src/broker/base/settings.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { Proxy, pushes } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let source: RedisPort;
let destination: Proxy;
let log: string[];

beforeEach(async () => {
  url = server.freshDb();
  source = testPort(url);
  destination = await Proxy.start(server.freshDb());
  log = [];
});

function move(): Promise<number> {
  const settingsOf = (brokerUrl: string): BrokerSettings =>
    brokerSettings(new Celeriac('migration', { brokerUrl }).config, 'write');
  return migrate({
    // The short visibility timeout makes the renewals frequent.
    source: { ...settingsOf(url), visibilityTimeoutSeconds: 0.4 },
    destination: settingsOf(destination.url),
    queues: [{ name: 'celery', exchange: 'celery', exchangeType: 'direct', routingKey: 'celery' }],
    renamed: new Map(),
    isMove: true,
    isWanted: () => true,
    limit: Infinity,
    idleSeconds: 0,
    signal: new AbortController().signal,
    logger: keepingLogger(log),
    nodename: 'migrate@test',
    leaseSeconds: 60,
    onArrived: () => undefined,
  });
}

test.each([1, 3])('if the write of %d message(s) fails, they return to their queue unchanged', async (count) => {
  await source.command('LPUSH', 'celery', ...Array.from({ length: count }, () => envelope()));
  const queued = await source.command('LRANGE', 'celery', 0, -1);
  destination.fail(pushes());
  await expect(move()).rejects.toThrow('MISCONF');
  expect(await source.command('LRANGE', 'celery', 0, -1)).toEqual(queued);
  expect(await source.command('EXISTS', keys.unacked, keys.unackedIndex, keys.members)).toBe(0);
});

test('a message that a worker restores during its transfer is reported once as a possible duplicate', async () => {
  await source.command('LPUSH', 'celery', envelope(), envelope());
  const holding = destination.hold('command', pushes());
  const moved = move();
  const write = await holding;
  const [instance] = (await source.command('ZRANGE', keys.members, 0, -1)) as [string];
  const [field] = (await source.command('HKEYS', keys.unacked)) as [string];
  await source.transaction([
    ['ZREM', keys.unackedIndex, field],
    ['HDEL', keys.unacked, field],
  ]);
  await until('a renewal finds the loss', async () => (await source.command('ZCARD', keys.held(instance))) === 1);
  write.pass();
  expect(await moved).toBe(2);
  expect(log.filter((line) => line.includes('duplicated'))).toEqual([
    'WARNING 1 message(s) were requeued by other workers during the transfer, and may now be duplicated',
  ]);
});
