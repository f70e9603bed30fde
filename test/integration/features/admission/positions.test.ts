/**
 * How the scripts assign positions (sequence numbers) to messages, and sort wait lists by them. A message is
 * "unsorted" from its take until its admission, and later ordered messages wait for it. No worker runs.
 */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { repeatable } from '../../../../src/broker/base/once.ts';
import { Sources } from '../../../../src/broker/base/sources.ts';
import { Numbering } from '../../../../src/broker/fetching/numbering.ts';
import { TAKE } from '../../../../src/broker/fetching/scripts.ts';
import { splitPosition } from '../../../../src/broker/holding/position.ts';
import { PARK } from '../../../../src/broker/holding/scripts.ts';
import { readWaitLists } from '../../../../src/broker/holding/wait-list-reader.ts';
import { declareLimits } from '../../../../src/features/admission/limits/limit-config.ts';
import { ADMIT, START_WAITING } from '../../../../src/features/admission/limits/scripts.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testPort } from '../../../support/channel.ts';
import { useRedis } from '../../../support/fixture.ts';
import { seededRandom } from '../../../support/random.ts';
import { until } from '../../../support/until.ts';

const keys = new BrokerKeys();
const sources = new Sources(keys, [0, 9], 'round_robin', ['celery']);
const server = useRedis();
let redis: RedisPort;
let numbering: Numbering;

beforeEach(async () => {
  redis = testPort(server.freshDb());
  await redis.command('HSET', keys.member('w'), 'node', 'w');
  const tasks = new Map([
    ['ordered', 'ordered'],
    ['unique', 'numbered'],
  ] as const);
  numbering = new Numbering(redis, keys, sources, { tasks, orderedQueues: new Set(), memorySeconds: 600 });
});

const messageOf = (tag: string, headers: object): string =>
  JSON.stringify({ headers, properties: { delivery_tag: tag } });
const unsorted = async (): Promise<unknown> => redis.command('ZRANGE', keys.unsorted('celery'), 0, -1);

async function take(...messages: string[]) {
  if (messages.length > 0) await redis.command('LPUSH', 'celery', ...messages);
  const request = { free: 10_000, room: 0, ahead: 0, maxBytes: 1e8, maxMessageBytes: 1000, served: 1 };
  const filters = { skipped: '', anchors: '', limited: '', numbering: numbering.requestFor('w') };
  const { taken } = await TAKE.run(redis, keys, 'w', sources.withInboxes([]), request, filters);
  return taken.map(({ field, message }) => ({ field, stored: message as Buffer, ...splitPosition(message as Buffer) }));
}

async function giveUp(field: string): Promise<void> {
  await redis.pipeline([
    ['HDEL', keys.unacked, field],
    ['ZREM', keys.held('w'), field],
  ]);
}

test('a fetch gives sequence numbers to messages that may be unique or keepOrder, and tracks only the latter as awaiting ordering', async () => {
  const sent = [
    messageOf('plain', { task: 'plain' }),
    messageOf('unique', { task: 'unique' }),
    messageOf('ordered', { task: 'ordered' }),
    messageOf('second key', { stamps: { task: 'plain' }, task: 'ordered' }),
    messageOf('protocol 1', {}),
    messageOf('unique, not due', { task: 'unique', eta: new Date(Date.now() + 60_000).toISOString() }),
    messageOf('never due', { task: 'ordered', eta: '9999-12-31T00:00:00+00:00' }),
  ];
  const taken = await take(...sent);
  expect(taken.map(({ message }) => String(message))).toEqual(sent);
  expect(taken.map(({ position }) => position !== null)).toEqual([false, true, true, true, true, true, false]);
  expect(await unsorted()).toEqual(['w ordered', 'w second key', 'w protocol 1']);
});

test('message sequence numbers grow even if the clock is set back, and a message that is fetched again keeps its number', async () => {
  const ahead = (Date.now() + 3_600_000) * 1000;
  await redis.command('SET', keys.position, ahead);
  const [first] = await take(messageOf('1', { task: 'ordered' }));
  await giveUp('1');
  const again = await take(String(first?.stored), messageOf('2', { task: 'ordered' }));
  expect(again.map(({ position }) => position)).toEqual([ahead + 1, ahead + 2]);
  expect(await unsorted()).toEqual(['w 1', 'w 2']);
});

test('a message with a future ETA does not block other messages after the clock is set back', async () => {
  await redis.command('SET', keys.position, (Date.now() + 3_600_000) * 1000);
  await take(messageOf('delayed', { task: 'ordered', eta: new Date(Date.now() + 60_000).toISOString() }));
  expect(await unsorted()).toEqual([]);
});

test('cleanup deletes the ordering record of a purged message, and keeps those of unacknowledged and requeued ones', async () => {
  const [, returned] = await take(...['held', 'returned', 'purged'].map((tag) => messageOf(tag, { task: 'ordered' })));
  await Promise.all([giveUp('returned'), giveUp('purged')]);
  await redis.command('RPUSH', 'celery', String(returned?.stored), ...Array.from({ length: 50 }, () => '{}'));
  await numbering.maintain();
  expect(await unsorted()).toEqual(['w held', 'w returned']);
});

test('a message with a future ETA is ordered by that ETA, and equal ETAs keep the order of the queue', async () => {
  const etaMs = Date.now() + 60_000;
  const delayed = (tag: string, ms: number): string =>
    messageOf(tag, { task: 'ordered', eta: new Date(ms).toISOString() });
  const same = Array.from({ length: 3500 }, (_, i) => delayed(`same ${i}`, etaMs));
  const sent = [
    delayed('later', etaMs + 1000),
    ...same.slice(0, 9),
    delayed('earlier', etaMs - 1000),
    ...same.slice(9),
  ];
  const positions = new Map((await take(...sent)).map(({ field, position }) => [field, position]));
  expect([positions.get('earlier'), positions.get('later')]).toEqual([(etaMs - 1000) * 1000, (etaMs + 1000) * 1000]);
  expect(same.map((_, i) => positions.get(`same ${i}`))).toEqual(same.map((_, i) => etaMs * 1000 + i));
});

test('a message whose ETA is moved to the present gets a new sequence number, and leaves no record behind', async () => {
  const eta = new Date(Date.now() + 60_000).toISOString();
  const [first] = await take(messageOf('1', { task: 'ordered', eta }));
  await giveUp('1');
  const [again] = await take(String(first?.stored).replace(eta, new Date(0).toISOString()));
  expect(again?.position).toBeLessThan((Date.now() + 1000) * 1000);
  expect(await redis.command('ZRANGE', keys.unsorted('celery'), 0, -1, 'WITHSCORES')).toEqual([
    'w 1',
    String(again?.position),
  ]);
});

test('cleanup keeps the ordering record of a message that waits for its ETA, unless it was postponed or revoked', async () => {
  const etaMs = Date.now() + 60_000;
  const eta = new Date(etaMs).toISOString();
  await take(...['parked', 'postponed', 'revoked'].map((tag) => messageOf(tag, { task: 'ordered', eta })));
  await PARK.run(redis, repeatable(keys), keys, 'w', [
    { field: 'parked', queue: 'celery', etaSeconds: etaMs / 1000 },
    { field: 'postponed', queue: 'celery', etaSeconds: etaMs / 1000 + 1 },
  ]);
  await giveUp('revoked');
  await numbering.maintain();
  expect(await unsorted()).toEqual(['w parked']);
});

test('an idle worker peeks at a queue instead of popping, unless a Python worker also consumes it', async () => {
  const peeksAfter = async (key: string, seconds: number, member: string): Promise<boolean> => {
    await redis.command('ZADD', key, Date.now() / 1000 + seconds, member);
    await numbering.maintain();
    return numbering.mustPeek('celery');
  };
  // Without a recent reply from Python, this name is that of a celeriac worker that was killed.
  expect(await peeksAfter(keys.workers('celery'), 60, 'celery@h')).toBe(true);
  expect(await peeksAfter(keys.pythonQueues, -3600, 'celery')).toBe(true);
  expect(await peeksAfter(keys.pythonQueues, 0, 'celery')).toBe(false);
});

test('a long list of tasks that wait for a limit stays sorted by sequence number when batches arrive in random order', async () => {
  await declareLimits(redis, keys, new Map([['doc', { concurrency: 1 }]]));
  const taken = await take(...Array.from({ length: 2000 }, (_, i) => messageOf(String(i), { task: 'ordered' })));
  const random = seededRandom(1);
  const worker = { instance: 'w', free: 0, ahead: 0, shownQueues: [], tokens: new Map<string, number>() };
  const same = { task: 'ordered', queue: 'celery', limitKeys: ['doc'], ordered: 'doc', continuedIds: [] };
  const rest = taken.map(({ field, position }) => ({
    ...same,
    field,
    position,
    id: field,
    permit: field,
    isFirst: false,
    expiresAtMs: null,
  }));
  while (rest.length > 0) await ADMIT.run(redis, keys, worker, rest.splice(random.below(rest.length), 20).toReversed());
  const fields: string[] = [];
  for await (const page of readWaitLists(redis, keys, 'celery', 'first')) fields.push(...page);
  expect([fields, await unsorted()]).toEqual([taken.map(({ field }) => field), []]);
});

describe('an unsorted message', () => {
  const worker = { instance: 'w', free: 9, ahead: 0, shownQueues: [], tokens: new Map<string, number>() };
  const labels = (): Promise<unknown> => redis.command('ZCARD', keys.unsortedSteps('celery'));

  async function takeOne(tag: string, priority: number): Promise<number | null> {
    const [taken] = await take(
      JSON.stringify({ headers: { task: 'ordered' }, properties: { delivery_tag: tag, priority } }),
    );
    return taken?.position ?? null;
  }

  async function starts(field: string, priority: number, key = field): Promise<boolean> {
    const [position, step, ordered] = [await takeOne(field, priority), sources.stepOf(priority), `doc:${key}`];
    const same = { task: 'ordered', queue: 'celery', continuedIds: [], isFirst: false, expiresAtMs: null };
    const request = { ...same, field, id: field, permit: field, position, step, ordered, limitKeys: [ordered] };
    return typeof (await ADMIT.run(redis, keys, worker, [request]))[0] === 'object';
  }

  beforeEach(async () => {
    await declareLimits(redis, keys, new Map([['doc', { concurrency: 1 }]]));
  });

  test.each([
    [9, [true, false]],
    [2, [false, true]],
  ])('of priority %i holds up only the tasks of its own step', async (priority, expected) => {
    await takeOne('unsorted', priority);
    expect([await starts('high', 0), await starts('low', 9)]).toEqual(expected);
    expect(await labels()).toBe(1);
    await giveUp('unsorted');
    await numbering.maintain();
    expect(await labels()).toBe(0);
  });

  test('does not hold up another priority through a task of the same key', async () => {
    await takeOne('unsorted', 9);
    for (const [field, priority] of [
      ['low', 9],
      ['low too', 9],
      ['high', 0],
    ] as const)
      await starts(field, priority, 'same');
    const starting = { ...worker, maxCount: 9, maxBytes: 1e6, tasks: { ordered: 'runs' } } as const;
    const started: string[] = [];
    await until('a task starts', async () => {
      const { taken } = await START_WAITING.run(redis, keys, starting, ['celery'], []);
      return started.push(...taken.map(({ field }) => field)) > 0;
    });
    expect(started).toEqual(['high']);
  });

  test('of an earlier release holds up all priorities, even beside a label that such a release left behind', async () => {
    await takeOne('sorted', 9);
    await redis.command('ZREM', keys.unsorted('celery'), 'w sorted');
    await redis.command('ZREM', keys.unsortedSteps('celery'), `9 ${await takeOne('unsorted', 9)}`);
    expect(await starts('before', 0)).toBe(false);
    await numbering.maintain();
    expect([await labels(), await starts('after', 0)]).toEqual([0, false]);
  });
});
