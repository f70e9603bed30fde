/** Counts, finds and moves messages in each place, on a real Redis. */
import { randomUUID } from 'node:crypto';
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { DEFAULT_PRIORITY_STEPS } from '../../../src/broker/base/priorities.ts';
import type { DeferredMessage, Found } from '../../../src/broker/places/place.ts';
import { Places } from '../../../src/broker/places/places.ts';
import { pythonConsumers, UNRESPONSIVE } from '../../../src/broker/places/python-consumers.ts';
import { bindingMember, topicPattern } from '../../../src/broker/routing/bindings.ts';
import { entryText } from '../../../src/protocol/redelivery.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';

const keys = new BrokerKeys({ globalKeyprefix: 'shop:' });
const queue = 'mail:s';
const queues = [queue];
const list = keys.list(queue, 0);
const server = useRedis();
let redis: RedisPort;
let places: Places;

beforeAll(() => {
  redis = testPort(server.freshDb());
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  places = new Places(redis, { keys, prioritySteps: DEFAULT_PRIORITY_STEPS });
  await redis.command('ZADD', keys.members, 9e9, 'w');
  await redis.command('HSET', keys.member('w'), 'queues', JSON.stringify(queues), 'lists', JSON.stringify([list]));
});

const message = (id: unknown, more = {}): string => envelope({ headers: { task: 't', id, ...more } });

async function unacked(id: string, owner: string | null, score: number): Promise<void> {
  await redis.command('HSET', keys.unacked, `tag-${id}`, entryText(message(id), queue));
  for (const set of [keys.unackedIndex, ...(owner === null ? [] : [owner])])
    await redis.command('ZADD', set, score, `tag-${id}`);
}

/** One message in each place, with the place's name as its task's id. */
async function fill(): Promise<void> {
  await redis.command('LPUSH', list, 'no envelope', message('child', { parent_id: 'queued' }), message('queued'));
  await redis.command('LPUSH', keys.inbox('w', list), message('inbox'));
  await redis.command('LPUSH', keys.aside('w'), `${list.length}:${list}${message('aside')}`);
  await unacked('held', keys.held('w'), 10);
  await unacked('python', null, 20);
  await unacked('parked', keys.parked(queue), 9e9);
  await unacked('limited', keys.waiting(queue), 9e9);
  await redis.command('RPUSH', keys.backlog(queue), '');
  await redis.command('XADD', keys.quarantine, '1-1', 'queue', queue, 'reason', 'bad', 'message', message('dead'));
}

const find = async (...ids: string[]): Promise<readonly Found[]> => (await places.find(ids, { queues })).found;
const deferred = async (): Promise<DeferredMessage[]> =>
  [...(await find('parked')), ...(await find('limited'))] as DeferredMessage[];

test('messages are counted and found whether they are queued, being fetched, unacknowledged, waiting for an ETA or a limit, or dead letters', async () => {
  await fill();
  expect(await places.count([queue, 'other'])).toEqual(
    new Map([
      [queue, { queued: 3, parked: 1, limited: 1 }],
      ['other', { queued: 0, parked: 0, limited: 0 }],
    ]),
  );
  expect(await places.countAll(queues)).toEqual({
    queued: 3,
    arriving: 2,
    held: 2,
    parked: 1,
    limited: 1,
    'dead-letter': 1,
  });
  const expected = {
    queued: { place: 'queued', list, ahead: 2 },
    inbox: { place: 'arriving', instance: 'w' },
    aside: { place: 'arriving', instance: 'w' },
    held: { place: 'held', instance: 'w', since: 10 },
    python: { place: 'held', instance: null, since: 20 },
    parked: { place: 'parked', dueAt: 9e9 },
    limited: { place: 'limited', field: 'tag-limited' },
    dead: { place: 'dead-letter', deadLetterId: '1-1', reason: 'bad' },
  };
  for (const [id, facts] of Object.entries(expected))
    expect(await find(id)).toMatchObject([{ taskId: id, taskName: 't', queue, ...facts }]);
  expect(await find()).toEqual([]);
  expect((await places.find(['parked'], { queues: [] })).found).toEqual([]);
  expect((await places.find(['parked'], { queues: [], otherQueues: true })).found).toHaveLength(1);
});

test('a search of the queues finds task ids that are typed UUIDs, escaped or non-ASCII', async () => {
  const uuid = randomUUID();
  const typed = message({ __type__: 'uuid', __value__: { hex: uuid.replaceAll('-', '') } });
  await redis.command('LPUSH', list, typed, message('"größe"').replace('ö', '\\u00f6'), message('日本'));
  for (const id of [uuid, '"größe"', '日本']) expect(await find(id)).toMatchObject([{ taskId: id }]);
});

test('a queue search counts higher-priority messages as ahead of the task, and reports where maxCount stopped it', async () => {
  await redis.command('LPUSH', list, ...Array.from({ length: 2500 }, (_, i) => message(`m${i}`)));
  await redis.command('LPUSH', keys.list(queue, 6), message('low'));
  expect(await find('m0', 'low')).toMatchObject([{ ahead: 0 }, { ahead: 2500 }]);
  expect(await places.find(['m0'], { queues, maxCount: 1200 })).toEqual({
    found: [],
    gaveUp: [{ place: 'queued', queue, looked: 1200 }],
  });
});

test('a queue key of the wrong Redis type counts as an empty queue', async () => {
  await redis.command('SET', list, 'text');
  expect((await places.count(queues)).get(queue)?.queued).toBe(0);
  expect(await find('any')).toEqual([]);
});

test('messages that wait for an ETA or a limit are requeued at the front once, unless another worker consumes the queue', async () => {
  await fill();
  await redis.command('ZADD', keys.consumers(queue), 9e9, 'w');
  expect(await places.requeue('parked', queue)).toBe(0);
  for (const place of ['limited', 'parked'] as const)
    expect([await places.requeue(place, queue, 'w'), await places.requeue(place, queue, 'w')]).toEqual([1, 0]);
  expect(await deferred()).toMatchObject([{ ahead: 0 }, { ahead: 1 }]);
});

test('a registered worker can take over messages that wait for an ETA or a limit, unless a Python worker has restored them', async () => {
  await fill();
  const messages = await deferred();
  await expect(places.hold('stranger', messages)).rejects.toThrow('NOMEMBER');
  await redis.command('ZADD', keys.unackedIndex, 30, 'tag-parked');
  expect(await places.hold('w', messages)).toMatchObject([{ taskId: 'limited' }]);
  expect(await deferred()).toMatchObject([
    { place: 'held', instance: null },
    { place: 'held', instance: 'w' },
  ]);
});

test('purge deletes only the messages that are queued or wait for a limit', async () => {
  await fill();
  expect(await places.purge(queues)).toBe(4);
  expect(await places.countAll(queues)).toEqual({
    queued: 0,
    arriving: 2,
    held: 2,
    parked: 1,
    limited: 0,
    'dead-letter': 1,
  });
});

test('a message that a Python worker holds is attributed to the queue that its exchange routes it to', async () => {
  const binding = bindingMember(keys, { routingKey: 'mail.#', pattern: topicPattern('mail.#'), queue });
  await redis.command('SADD', keys.binding('topics'), 'malformed', binding);
  await redis.command('HSET', keys.unacked, 'tag', `[${message('routed')}, "topics", "mail.eu"]`);
  await redis.command('ZADD', keys.unackedIndex, 20, 'tag');
  expect(await find('routed')).toMatchObject([{ place: 'held', queue, instance: null }]);
});

test('a malformed ETA message stays in unacked, and does not keep the others from being requeued', async () => {
  await unacked('good', keys.parked(queue), 9e9);
  await unacked('bad', keys.parked(queue), 9e9 + 1);
  await redis.command('HSET', keys.unacked, 'tag-bad', 'no entry');
  expect(await places.requeue('parked', queue)).toBe(1);
  expect(await find('good')).toMatchObject([{ place: 'queued' }]);
  expect(await redis.command('HKEYS', keys.unacked)).toEqual(['tag-bad']);
  expect(await redis.command('EXISTS', keys.parked(queue))).toBe(0);
});

test("a queue's Python workers are its known workers that are not registered as celeriac workers", async () => {
  await redis.command('ZADD', keys.workers(queue), 9e9, 'py@h', 9e9, 'js@h', 9e9, UNRESPONSIVE, 1, 'expired@h');
  await redis.command('ZADD', keys.consumers(queue), 9e9, 'w');
  await redis.command('HSET', keys.member('w'), 'node', 'js@h');
  await redis.command('ZADD', keys.pythonQueues, Math.floor(Date.now() / 1000), queue);
  expect(await pythonConsumers(redis, keys, queue, 600)).toEqual(['py@h']);
});
