import { expect, test } from '@jest/globals';
import { FanoutChannels } from '../../../../src/broker/base/fanout.ts';
import { resolveConfig } from '../../../../src/config/config.ts';
import type { EventDispatcher } from '../../../../src/events/dispatcher.ts';
import { compress } from '../../../../src/protocol/compression/compression.ts';
import type { MessageListener, SubscriberPort } from '../../../../src/redis/base/port.ts';
import { LamportClock } from '../../../../src/util/values/lamport-clock.ts';
import { Gossip } from '../../../../src/worker/peers/gossip.ts';
import { autoClose } from '../../../support/cleanup.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';

/** Starts the gossip of the worker `m@h`. */
async function start(joined = (): Promise<void> => Promise.resolve()) {
  const lines: string[] = [];
  const actions: unknown[] = [];
  const channels = new FanoutChannels({ database: 0 });
  let listener: MessageListener = () => undefined;
  const subscriber: Partial<SubscriberPort> = {
    onMessage: (given) => (listener = given),
    subscribe: () => Promise.resolve(),
  };
  const gossip = new Gossip({
    nodename: 'm@h',
    config: resolveConfig({}),
    channels,
    subscriber: subscriber as SubscriberPort,
    clock: new LamportClock(),
    events: { send: () => undefined } as unknown as EventDispatcher,
    accept: new Set(),
    maxBodyBytes: 10_000,
    logger: keepingLogger(lines),
    joined,
    left: () => Promise.resolve(),
    handlers: { task: async (action) => actions.push(action) },
  });
  await autoClose(gossip).start();
  const publish = (type: string, body: Buffer, headers = {}): void => {
    const envelope = {
      body: body.toString('base64'),
      'content-type': 'application/json',
      'content-encoding': 'utf-8',
      headers,
      properties: { body_encoding: 'base64', delivery_tag: 't' },
    };
    listener(channels.channel('celeryev', type.replaceAll('-', '.')), Buffer.from(JSON.stringify(envelope)), null);
  };
  const emit = (type: string, fields: object): void => publish(type, Buffer.from(JSON.stringify({ type, ...fields })));
  return { gossip, lines, actions, publish, emit };
}

test.each<[rule: string, hostname: string, clock: number, wins: boolean]>([
  ['a lower clock beats a smaller name', 'z@h', 4, false],
  ['a higher clock loses despite a smaller name', 'a@h', 6, true],
  ['the smaller name wins a tie', 'a@h', 5, false],
  ['the larger name loses a tie', 'z@h', 5, true],
  ['names are compared by code point, as in Python', 'Z@h', 5, false],
])('in an election, %s', async (_rule, hostname, clock, wins) => {
  const { gossip, lines, actions, emit } = await start();
  const vote = { id: 'e', topic: 'task', action: 'the action' };
  gossip.election(vote.id, vote.topic, vote.action);
  emit('worker-elect', { ...vote, hostname: 'm@h', pid: process.pid, clock: 5 });
  emit('worker-elect', { ...vote, hostname, pid: 1, clock });
  emit('worker-elect-ack', { id: 'e', hostname });
  expect([lines, actions]).toEqual(
    wins ? [["INFO I won the election 'e'"], ['the action']] : [[`INFO node ${hostname}.1 elected for 'e'`], []],
  );
});

test('a worker learns of a peer from an event that is compressed with zstd, and drops a corrupt one', async () => {
  const { gossip, lines, publish } = await start();
  const online = { type: 'worker-online', hostname: 'a@h', freq: 2 };
  const { data: body, contentType: compression } = await compress(JSON.stringify(online), 'zstd');
  for (const bytes of [Buffer.from('corrupt'), body]) publish(online.type, bytes, { compression });
  await until('both are handled', () => lines.length === 2);
  expect([...gossip.peers]).toMatchObject([['a@h', { freq: 2 }]]);
  expect(lines).toContainEqual(expect.stringMatching(/^WARNING An event can't be read .*zstd/u));
});

test('a peer is tracked even if its queues cannot be checked', async () => {
  const { gossip, lines, emit } = await start(() => Promise.reject(new Error('Redis is down')));
  emit('worker-online', { hostname: 'a@h' });
  await until('the failure is logged', () => lines.includes('DEBUG Could not check which queues a@h consumes'));
  expect([...gossip.peers.keys()]).toEqual(['a@h']);
});
