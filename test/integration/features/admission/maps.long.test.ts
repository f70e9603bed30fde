/** The items of `map`, `starmap` and `chunks` obey the limits of their task, and no slot waits for a limit. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, chain } from '../../../../src/index.ts';
import type { Worker } from '../../../../src/app/worker.ts';
import { autoClose } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { ask, startServer, testRedis } from '../../../support/redis.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = await testRedis();
const url = server.freshDb();
let worker: Worker;
let starts: string[];
let peak: number;
let release: PromiseWithResolvers<undefined>;
const log: string[] = [];
const running = new Map<string, number>();

async function run(key: string, item: string): Promise<string> {
  starts.push(item);
  running.set(key, (running.get(key) ?? 0) + 1);
  peak = Math.max(peak, running.get(key) ?? 0);
  // Long enough for another item to overlap with this one if the limit did not work.
  await (item === 'blocks' ? release.promise : sleep(10));
  running.set(key, (running.get(key) ?? 0) - 1);
  if (item === 'fails') throw new RangeError('a bad item');
  return item.toUpperCase();
}

const app = autoClose(new Celeriac('maps', { brokerUrl: url, resultBackend: url }));
const single = app.task('single', { limits: { concurrency: 1 } }, run);
const keyed = app.task('keyed', { limits: { concurrency: 1, by: 'key' } }, run);
const ordered = app.task('ordered', { limits: { concurrency: 1, by: 'key', keepOrder: true, rate: '100/s' } }, run);
const hourly = app.task('hourly', { limits: { rate: '1/h' } }, (item: string) => run('', item));
const join = app.task('join', (items: string[]) => items.join());

beforeAll(async () => {
  app.configure({ logger: keepingLogger(log) });
  worker = testWorker(app, { concurrency: 2 });
  await worker.start();
});
beforeEach(() => {
  [starts, peak, release] = [[], 0, Promise.withResolvers()];
});

const pairs = (...items: string[]): [string, string][] => items.map((item) => [item.charAt(0), item]);

test('chunks run one at a time under a concurrency of one', async () => {
  const result = await single.chunks(pairs('a1', 'a2', 'a3', 'a4', 'a5'), 2).applyAsync();
  expect(await result.get({ timeout: 60 })).toEqual([['A1', 'A2'], ['A3', 'A4'], ['A5']]);
  expect(peak).toBe(1);
});

test("a map waits for each item's limit without occupying a worker slot, and passes all results to the next task", async () => {
  await keyed.delay('b', 'blocks');
  await until('the key to be taken', () => starts.length === 1);
  const send = (...items: string[]) => chain(keyed.starmap(pairs(...items)), join.s()).applyAsync();
  const results = [await send('a1', 'a2', 'b1', 'a3'), await send('c1', 'b2'), await send('d1', 'b3')];
  await until('the items before that key to run', () => starts.length === 5);
  expect(await (await keyed.delay('e', 'unrelated')).get({ timeout: 60 })).toBe('UNRELATED');
  expect(starts.toSorted()).toEqual(['a1', 'a2', 'blocks', 'c1', 'd1', 'unrelated']);
  release.resolve(undefined);
  expect(await Promise.all(results.map((each) => each.get({ timeout: 60 })))).toEqual([
    'A1,A2,B1,A3',
    'C1,B2',
    'D1,B3',
  ]);
  expect([starts.length, peak]).toEqual([10, 1]);
});

test('a map over several limit keys stops at its first failure, and fails with that error', async () => {
  const result = await keyed.starmap(pairs('a1', 'fails', 'b1')).applyAsync();
  await expect(result.get({ timeout: 60 })).rejects.toThrow('a bad item');
  expect(starts).toEqual(['a1', 'fails']);
});

test('with keepOrder, a later call does not start between two items of a map', async () => {
  const result = await ordered.starmap([['a', 'blocks'], ...pairs('a2', 'a3')]).applyAsync();
  await until('the first item to run', () => starts.length === 1);
  const later = await ordered.delay('a', 'later');
  release.resolve(undefined);
  await Promise.all([result.get({ timeout: 60 }), later.get({ timeout: 60 })]);
  expect(starts).toEqual(['blocks', 'a2', 'a3', 'later']);
});

test('with keepOrder, a map moves behind the other waiting tasks whenever its key changes, and the worker warns once', async () => {
  const warnings = (): string[] => log.filter((line) => line.includes('Send one map per key'));
  await (await ordered.starmap(pairs('b1', 'b2')).applyAsync()).get({ timeout: 60 });
  expect(warnings()).toEqual([]);
  starts = [];
  const map = await ordered.starmap([['a', 'blocks'], ...pairs('b3', 'a2')]).applyAsync();
  await until('the first item to run', () => starts.length === 1);
  await (await ordered.delay('b', 'later')).get({ timeout: 60 });
  release.resolve(undefined);
  expect(await map.get({ timeout: 60 })).toEqual(['BLOCKS', 'B3', 'A2']);
  expect([starts, peak]).toEqual([['blocks', 'later', 'b3', 'a2'], 1]);
  expect(warnings()).toEqual([expect.stringContaining(`WARNING Task celery.starmap[${map.id}] calls ordered`)]);
});

test('a rate limit counts each item of a map', async () => {
  const result = await hourly.map(['one', 'two']).applyAsync();
  await until(
    'the second item to wait',
    async () => (await app.why(result.id, { timeout: 10 })).place === 'limited' && starts.length > 0,
  );
  expect(starts).toEqual(['one']);
  await app.control.broadcast('limit', { name: 'hourly', what: 'rate', value: 'none' });
  expect(await result.get({ timeout: 60 })).toEqual(['ONE', 'TWO']);
});

test('a map that needs a permit for each of over 500 items makes the worker recommend chunks, once for its task', async () => {
  const warnings = (): string[] => log.filter((line) => line.includes('Use chunks'));
  // The first failure ends a map.
  const send = async (task: typeof keyed, count: number, keyOf: (i: number) => string): Promise<string> => {
    const result = await task.starmap(Array.from({ length: count }, (_, i) => [keyOf(i), 'fails'])).applyAsync();
    await result.get({ timeout: 60, propagate: false });
    return result.id;
  };
  await send(ordered, 500, () => 'a');
  await send(keyed, 600, (i) => (i < 300 ? 'a' : 'b'));
  expect(warnings()).toEqual([]);
  const [rated, mixed] = [await send(ordered, 501, () => 'a'), await send(keyed, 501, String)];
  await send(ordered, 501, () => 'a');
  expect(warnings()).toEqual([
    expect.stringContaining(`WARNING Task celery.starmap[${rated}] calls ordered, which has limits, with 501 items`),
    expect.stringContaining(`[${mixed}] calls keyed`),
  ]);
});

test('a map of a keepOrder task gets a sequence number for ordering, like a single call', async () => {
  const first = await ordered.delay('a', 'blocks');
  await until('the key to be taken', () => starts.length === 1);
  const map = await ordered.starmap(pairs('a2')).applyAsync();
  await until('the map to wait', async () => (await app.why(map.id, { timeout: 10 })).place === 'limited');
  const redis = new Redis(url);
  const entries = await redis.hvals('unacked').finally(() => redis.disconnect());
  release.resolve(undefined);
  await Promise.all([first.get({ timeout: 60 }), map.get({ timeout: 60 })]);
  expect(entries.find((entry) => entry.includes(map.id))).toMatch(/^\[\{"celeriac_position": /u);
});

test("an idle worker claims a map's message before it asks the limit for permission to start", async () => {
  // A new server must first load the script that claims a popped message, so a request for a permit would overtake it.
  const fresh = await startServer();
  const other = autoClose(new Celeriac('idle', { brokerUrl: fresh.url, resultBackend: fresh.url }));
  other.configure({ logger: keepingLogger() });
  const limited = other.task('limited', { limits: { concurrency: 1 } }, run);
  const idle = testWorker(other, { concurrency: 2 });
  await idle.start();
  await (await limited.delay('a', 'a1')).get({ timeout: 60 });
  const clients = async (): Promise<string> => (await ask(fresh.port, '127.0.0.1', [['CLIENT', 'LIST']])).join();
  await until('the worker to be idle', async () => (await clients()).includes('cmd=blmove'));
  expect(await (await limited.starmap(pairs('a2')).applyAsync()).get({ timeout: 15 })).toEqual(['A2']);
});
