/** A worker leaves the messages of other workers' tasks in place, and finds its own behind them. */
import { beforeEach, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import type { Delivery } from '../../../src/broker/holding/delivery.ts';
import { needsOf, withNeeds } from '../../../src/broker/holding/needs.ts';
import { withPosition } from '../../../src/broker/holding/position.ts';
import type { QueueDeclaration } from '../../../src/broker/routing/queue.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, stopChannel, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
});

/** Returns a message with a space after each colon, as Python writes it. */
const message = (task: string, tag: string = randomUUID(), headers: Record<string, unknown> = {}): string =>
  envelope({ headers: { lang: 'py', task, id: tag, ...headers } }, { delivery_tag: tag }).replaceAll('":', '": ');
const others = (count: number, task = 'py.only'): string[] => Array.from({ length: count }, () => message(task));

async function push(list: string, messages: readonly string[]): Promise<void> {
  for (let i = 0; i < messages.length; i += 1000) await redis.command('LPUSH', list, ...messages.slice(i, i + 1000));
}
/** Returns a list's messages in the order of consumption. */
const waiting = async (list = 'celery'): Promise<string[]> =>
  ((await redis.command('LRANGE', list, 0, -1)) as string[]).reverse();
const tags = ({ deliveries }: TestChannel): string[] => deliveries.map(({ field }) => field);

/** Opens a channel that skips the task `py.only`. */
async function open(overrides: Parameters<typeof testChannel>[1] = {}, free = 10): Promise<TestChannel> {
  const opened = testChannel(url, overrides);
  onCleanup(() => stopChannel(opened.channel));
  opened.demand = { free, room: 0, ahead: 0 };
  for (const { name } of overrides.queues ?? [{ name: 'celery' }]) opened.channel.skippedTasks.add(name, 'py.only');
  await opened.channel.start();
  return opened;
}

async function blockedPops(): Promise<number> {
  const clients = String(await redis.command('CLIENT', 'LIST')).split('\n');
  return clients.filter((line) => line.includes(`db=${new URL(url).pathname.slice(1)} `) && / flags=b /.test(line))
    .length;
}

test("a worker takes its own tasks in order, and leaves other workers' tasks unchanged in the queue", async () => {
  const theirs = others(5);
  const [a, b, c] = [message('ours', 'a'), message('ours', 'b'), message('ours', 'c')];
  await push('celery', [theirs[0], a, theirs[1], theirs[2], b, theirs[3], c, theirs[4]] as string[]);
  const rig = await open();
  await until('ours', () => rig.deliveries.length === 3);
  expect(tags(rig)).toEqual(['a', 'b', 'c']);
  expect(await waiting()).toEqual(theirs);
  expect(await redis.command('HKEYS', 'unacked')).toEqual(expect.arrayContaining(['a', 'b', 'c']));
  expect(await redis.command('HLEN', 'unacked')).toBe(3);
});

test('a worker leaves a task on its skip list queued at every priority, but only in the queues that the list names', async () => {
  const queue = (name: string): QueueDeclaration => ({
    name,
    exchange: name,
    exchangeType: 'direct',
    routingKey: name,
  });
  const lists = ['one', 'one\x06\x163', 'two', 'two\x06\x169'];
  const theirs = lists.map(() => others(30));
  for (const [i, list] of lists.entries()) await push(list, [...(theirs[i] as string[]), message('ours', `ours ${i}`)]);
  // No other worker consumes this queue.
  await push('alone', [message('py.only', 'alone')]);
  const rig = await open({ queues: [queue('one'), queue('two')] });
  await rig.channel.consumed.add(queue('alone'));
  await until('ours', () => rig.deliveries.length === 5);
  expect(tags(rig).toSorted()).toEqual(['alone', 'ours 0', 'ours 1', 'ours 2', 'ours 3']);
  for (const [i, list] of lists.entries()) expect(await waiting(list)).toEqual(theirs[i]);
});

test('a worker finds tasks that it can run behind 3,000 messages meant for other workers, even as the queue changes', async () => {
  const theirs = others(3000);
  await push('celery', [...theirs, message('ours', 'a')]);
  const rig = await open({}, 1);
  await until('the first', () => rig.deliveries.length === 1);
  await rig.deliveries[0]?.ack();
  await push('celery', [message('ours', 'b')]);
  await until('the next', () => rig.deliveries.length === 2);
  expect(await waiting()).toEqual(theirs);
  // One of our messages is requeued at the front, and then another worker takes the messages that were skipped.
  await rig.deliveries[1]?.ack();
  await redis.command('RPUSH', 'celery', message('ours', 'c'));
  await until('that too', () => rig.deliveries.length === 3);
  await redis.command('RPOP', 'celery', 2900);
  await rig.deliveries[2]?.ack();
  await push('celery', [message('ours', 'd')]);
  await until('and the last', () => rig.deliveries.length === 4);
  expect(await waiting()).toEqual(theirs.slice(2900));
});

test('a worker suspends its blocking pop on a list that has only messages meant for other workers, and resumes when the list is empty', async () => {
  const rig = await open();
  await until('four lists are waited on', async () => (await blockedPops()) === 4);
  const [only] = others(1) as [string];
  await push('celery', [only]);
  // The blocking pop takes the message first, and the worker requeues it.
  await until('one less', async () => (await blockedPops()) === 3 && (await waiting()).length === 1);
  expect(await waiting()).toEqual([only]);
  expect(await redis.command('EXISTS', 'unacked')).toBe(0);
  await redis.command('RPOP', 'celery');
  await until('all four again', async () => (await blockedPops()) === 4);
  expect(rig.deliveries).toEqual([]);
});

test.each([
  ['a non-ASCII task name', 'tâche.python', {}],
  ['a nested header named "task"', 'py.only', { mine: { task: 'ours' } }],
])('a message with %s stays queued if its task is meant for another worker', async (_what, task, headers) => {
  const theirs = [message(task, 't', headers), JSON.stringify(JSON.parse(message(task, 'u', headers)))];
  await push('celery', [...theirs, message('ours', 'a', { mine: { task: 'py.only' } })]);
  const opened = testChannel(url);
  onCleanup(() => stopChannel(opened.channel));
  opened.channel.skippedTasks.add('celery', task);
  await opened.channel.start();
  await until('ours', () => opened.deliveries.length === 1);
  expect(await waiting()).toEqual(theirs);
});

test('requeueUnmarked returns messages to their list unchanged and in order', async () => {
  const theirs = Array.from({ length: 5 }, () => message('new')).map((raw) =>
    raw.replace('"priority": 0', '"priority": 3'),
  );
  const list = 'celery\x06\x163';
  await push(list, theirs);
  const rig = await open();
  await until('taken', () => rig.deliveries.length === 5);
  rig.demand = { free: 0, room: 0, ahead: 0 };
  await rig.channel.requeueUnmarked(rig.deliveries);
  // A pending blocking pop may take the first message, and then requeues it.
  await until('all are back', async () => (await waiting(list)).length === theirs.length);
  expect(await waiting(list)).toEqual(theirs);
  expect(await redis.command('EXISTS', 'unacked', 'unacked_index')).toBe(0);
});

test.each([
  ['a task that is not in its header', 'celery.map', 'py.mapped', {}],
  ['a name with quotes, a backslash and "$&"', 'celery.map', 'say "a\\b" $&\\', {}],
  ['a name outside the BMP, and half a character', 'celery.map', 'py.😀\ud83d', {}],
  ['an escaped name beside a header named task', 'tâche', 'tâche', { mine: { task: 'ours' } }],
])(
  'a message left for other workers is requeued with the name of the task it needs, and is not fetched again: %s',
  async (_what, header, task, headers) => {
    const plain = message(header, 'plain', headers).replace('â', '\\u00e2');
    const numbered = withPosition(message(header, 'numbered', headers).replace('â', '\\u00e2'), 1_700_000_000_000_000);
    await push('celery', [plain, numbered]);
    const rig = await open();
    await until('both are taken', () => rig.deliveries.length === 2);
    rig.channel.skippedTasks.add('celery', task);
    await rig.channel.leaveToOthers(new Map(rig.deliveries.map((delivery) => [delivery, task])));
    await push('celery', [message('ours', 'a')]);
    await until('ours', () => tags(rig).includes('a'));
    await until('both are back', async () => (await waiting()).length === 2);

    expect(tags(rig)).toEqual(['plain', 'numbered', 'a']);
    const left = await waiting();
    expect(left.map(needsOf)).toEqual([task, task]);
    expect(left.map((raw) => withNeeds(raw, 'x').replace('"celeriac_needs": "x", ', ''))).toEqual([plain, numbered]);
  },
);

test.each([
  ['at the front', 0, 0],
  ['near the front', 5, 0],
  ['deep in the list', 3000, 0],
  ['while Python consumes', 3000, 700],
  ['after Python has consumed all before them', 5, 5],
])('messages return to their places in any order, %s', async (_where, before, consumed) => {
  const large = message('py.new', 'large', { padding: 'x'.repeat(5000) });
  const theirs = [...others(before), large, ...others(2, 'py.new'), ...others(2), ...others(2, 'py.new'), ...others(3)];
  await push('celery', theirs);
  const rig = await open();
  await until('the new ones are taken', () => rig.deliveries.length === 5);
  rig.channel.skippedTasks.add('celery', 'py.new');
  if (consumed > 0) await redis.command('RPOP', 'celery', consumed);
  for (const indexes of [[4], [0], [3, 2], [1]])
    await rig.channel.leaveToOthers(new Map(indexes.map((i) => [rig.deliveries[i] as Delivery, 'py.new'])));
  await push('celery', [message('ours', 'a')]);
  await until('ours', () => tags(rig).includes('a'));
  expect(await waiting()).toEqual(theirs.slice(consumed));
  expect(await redis.command('HKEYS', 'unacked')).toEqual(['a']);
});
