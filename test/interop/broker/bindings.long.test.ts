/**
 * Bindings survive next to kombu 5.7, which deletes binding tables that are not refreshed, and are recreated if they
 * are lost.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { QueueDeclaration } from '../../../src/broker/routing/queue.ts';
import { ReplyQueue } from '../../../src/broker/control/reply-queue.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { python } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const JOBS: QueueDeclaration = { name: 'node', exchange: 'jobs', exchangeType: 'topic', routingKey: 'node.*' };
const TABLE = keys.binding('jobs');
const MAILBOX = [keys.binding('celery.pidbox'), '\x06\x16\x06\x16js@h.celery.pidbox'] as const;
const QUEUES = { node: { exchange: 'jobs', exchange_type: 'topic', routing_key: 'node.*' }, celery: {} };

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { broker_url: url, task_queues: QUEUES }));
});

async function consume(): Promise<TestChannel> {
  const opened = testChannel(url, { queues: [JOBS], bindings: [MAILBOX] });
  await opened.channel.start();
  return opened;
}

/** Binds an expiring queue to the same exchange with kombu 5.7, expires the deadlines, and sweeps the bindings. */
const SWEEP = `
from kombu import Connection, Exchange, Queue
with Connection(app.conf.broker_url) as connection:
    channel = connection.default_channel
    Queue('tmp', Exchange('jobs', 'topic'), routing_key='tmp', expires=5)(channel).declare()
    passed = {name: 1 for name in channel.client.zrange('_kombu.binding_deadlines', 0, -1) if name != SPARED}
    if passed: channel.client.zadd('_kombu.binding_deadlines', passed)
    print(channel.sweep_bindings())
`;
const sweep = (spared = ''): Promise<unknown> =>
  python({ broker: url }, SWEEP.replace('SPARED', `b${JSON.stringify(spared)}`));

test("celeriac's binding survives when kombu 5.7 sweeps expired bindings of the same exchange", async () => {
  const { deliveries } = await consume();
  expect(await sweep('celery.pidbox')).toBe(1);
  expect(await redis.command('SMEMBERS', TABLE)).toContain('node.*\x06\x16^node\\.[^\\.]+$\x06\x16node');
  await client.sendTask('x', { exchange: 'jobs', routingKey: 'node.a' });
  await until('it to come', () => deliveries.length === 1);
});

test("control and reply queues extend their exchange's binding deadline by an hour, as in kombu 5.7", async () => {
  await consume();
  const replies = autoClose(new ReplyQueue({ exchange: 'reply.celery.pidbox', keys, redis, blocking: redis }));
  await replies.open();
  const deadlines = (await redis.command('ZRANGE', keys.bindingDeadlines, 0, -1, 'WITHSCORES')) as string[];
  expect(deadlines.filter((_item, i) => i % 2 === 0).toSorted()).toEqual(['celery.pidbox', 'reply.celery.pidbox']);
  for (const deadline of deadlines.filter((_item, i) => i % 2 === 1)) {
    expect(Math.abs(Number(deadline) - Date.now() - 3_600_000)).toBeLessThan(60_000);
  }
  expect(await redis.command('EXISTS', keys.permanentBinding('celery.pidbox'))).toBe(0);
  expect(await python({ broker: url }, SWEEP.replace('!= SPARED', "== b'jobs'"))).toBe(1);
  expect(await redis.command('SMEMBERS', MAILBOX[0])).toEqual([MAILBOX[1]]);
});

test.each([
  ['to its queue', { queue: 'node', routingKey: 'node.b' }],
  ['by exchange and routing key', { exchange: 'jobs', routingKey: 'node.b' }],
])('a client that sends %s recreates a deleted binding, and the message is delivered', async (_how, options) => {
  const { deliveries } = await consume();
  await client.sendTask('x', options);
  await until('the first', () => deliveries.length === 1);
  await redis.command('DEL', TABLE, keys.permanentBinding('jobs'));
  await client.sendTask('x', options);
  await until('the second', () => deliveries.length === 2);
  expect(await redis.command('SCARD', keys.permanentBinding('jobs'))).toBe(1);
});

test('a consumer recreates its deleted bindings, so that Python clients can reach it', async () => {
  const { deliveries, log } = await consume();
  await redis.command('DEL', TABLE, MAILBOX[0]);
  await until('both to be there again', async () => (await redis.command('EXISTS', TABLE, MAILBOX[0])) === 2);
  await until('the warning', () => log.some((line) => line.includes('have been recreated')));
  expect(log.filter((line) => line.includes('have been recreated'))).toHaveLength(1);
  await python(
    { broker: url },
    `
from kombu import Connection, Exchange
jobs = Exchange('jobs', 'topic')
with Connection(app.conf.broker_url) as connection:
    for key in ('node.c', 'node.c.d', 'node.e'):
        connection.Producer().publish({}, exchange=jobs, routing_key=key, declare=[jobs])
`,
  );
  await until('those of one word', () => deliveries.length === 2);
  expect(deliveries.map(({ raw }) => /"routing_key": "([^"]*)"/u.exec(raw)?.[1])).toEqual(['node.c', 'node.e']);
});
