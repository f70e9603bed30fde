/** `celeriac recover --orphans` finds and removes unused keys, and nothing else. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { findOrphans, removeOrphans, type Orphan } from '../../../src/broker/admin/orphans.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startServer } from '../../support/redis.ts';

const redis = useRedis();

test('remote control queues of dead workers and abandoned reply queues are found and removed, and those in use stay', async () => {
  const port = testPort(redis.freshDb());
  const replies = '_kombu.binding.reply.celery.pidbox';
  const mailboxes = '_kombu.binding.celery.pidbox';
  const bound = (id: string): string => `${id}\x06\x16\x06\x16${id}.reply.celery.pidbox`;
  const mailbox = (node: string): string => `\x06\x16\x06\x16${node}.celery.pidbox`;
  await port.command('SADD', mailboxes, mailbox('dead@h'), mailbox('alive@h'));
  await port.command('SADD', replies, bound('gone'), bound('waiting'));
  await port.command('LPUSH', 'old.reply.celery.pidbox', 'x');
  await port.command('LPUSH', 'ours.reply.celery.pidbox', 'x');
  await port.command('EXPIRE', 'ours.reply.celery.pidbox', 60);
  await port.command('LPUSH', 'read.reply.celery.pidbox', 'x', 'y');
  const options = {
    redis: port,
    keys: new BrokerKeys(),
    controlExchange: 'celery',
    eventExchange: 'celeryev',
    alive: async () => new Set(['alive@h']),
    wait: async () => {
      await port.command('SREM', replies, bound('waiting'));
      await port.command('RPOP', 'read.reply.celery.pidbox');
    },
  };
  const orphans = await findOrphans(options);
  expect(orphans.map(({ kind, owner }) => `${kind} ${owner}`).toSorted()).toEqual([
    'mailbox dead@h.celery.pidbox',
    'reply-binding gone.reply.celery.pidbox',
    'reply-list old.reply.celery.pidbox',
  ]);
  await removeOrphans(port, orphans);
  expect(await port.command('SMEMBERS', mailboxes)).toEqual([mailbox('alive@h')]);
  expect(await port.command('EXISTS', replies, 'old.reply.celery.pidbox')).toBe(0);
  expect(await port.command('EXISTS', 'ours.reply.celery.pidbox', 'read.reply.celery.pidbox')).toBe(2);
});

test('an event queue is an orphan only while Redis has no subscriber, and its binding is then removed', async () => {
  // Subscribers of all databases count, so this needs a server of its own.
  const { url } = await startServer();
  const port = testPort(url);
  const bindings = '_kombu.binding.celeryev';
  await port.command('SADD', bindings, '#\x06\x16\x06\x16celeryev.flower');
  const find = (): Promise<Orphan[]> =>
    findOrphans({
      redis: port,
      keys: new BrokerKeys(),
      controlExchange: 'celery',
      eventExchange: 'celeryev',
      alive: async () => new Set(),
      wait: async () => undefined,
    });
  const subscriber = autoClose(openSubscriber(parseRedisTarget(url)));
  await subscriber.psubscribe('/0.celeryev/*');
  expect(await find()).toEqual([]);
  await subscriber.punsubscribe('/0.celeryev/*');
  const orphans = await find();
  expect(orphans).toMatchObject([{ kind: 'event-queue', owner: 'celeryev.flower' }]);
  await removeOrphans(port, orphans);
  expect(await port.command('EXISTS', bindings)).toBe(0);
});
