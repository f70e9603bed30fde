/** Of the calls with one debounce key, only the last runs, whichever client sent it. All callers get its result. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { Celeriac, type AsyncResult } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { startTestWorker, type TestWorker } from '../../../../src/testing/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, keepForFile, useRedis } from '../../../support/fixture.ts';
import { makeDue } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
let redis: RedisPort;
let app: Celeriac;
let other: Celeriac;
let worker: TestWorker;
let runs: string[];

beforeAll(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  [app, other] = [1, 2].map(() => autoClose(new Celeriac('notes', { brokerUrl: url, resultBackend: url }))) as [
    Celeriac,
    Celeriac,
  ];
  app.task('notes.index', (note: string) => {
    runs.push(note);
    return `${note} is indexed`;
  });
  worker = autoClose(await startTestWorker(app));
});
beforeEach(() => {
  runs = [];
});

const index = (client: Celeriac, note: string, debounce: { key: string | number; wait: number; maxWait?: number }) =>
  client.sendTask<string>('notes.index', { args: [note], debounce });
const parked = (): Promise<unknown> => redis.command('ZCARD', 'celeriac:parked:celery');
const idsOf = (calls: readonly AsyncResult[]): Set<string> => new Set(calls.map(({ id }) => id));

test("debounced calls from several clients run once per key, and all callers get the last call's result", async () => {
  const calls = await Promise.all(
    Array.from({ length: 20 }, (_, i) => index(i % 2 === 0 ? app : other, `draft ${i}`, { key: 7, wait: 3600 })),
  );
  calls.push(await index(other, 'final', { key: '7', wait: 3600 }));
  const elsewhere = await index(app, 'another note', { key: 8, wait: 3600 });
  expect(idsOf(calls).size).toBe(1);
  expect(await parked()).toBe(2);
  expect(await redis.command('HLEN', 'unacked')).toBe(2);

  await makeDue(redis);
  expect(await Promise.all(calls.map((call) => call.get({ timeout: 60 })))).toEqual(
    calls.map(() => 'final is indexed'),
  );
  await elsewhere.get({ timeout: 60 });
  expect(runs.toSorted()).toEqual(['another note', 'final']);

  // A call that has started is not replaced, so the next call is a new task.
  const next = await index(app, 'next', { key: 7, wait: 3600 });
  expect(next.id).not.toBe(calls[0]?.id);
  await makeDue(redis);
  expect(await next.get({ timeout: 60 })).toBe('next is indexed');
});

test('maxWait limits how long repeated calls can postpone a debounced task', async () => {
  const dues: number[] = [];
  for (const wait of [1000, 3000, 5000]) {
    await index(app, 'busy', { key: 'busy', wait, maxWait: wait === 1000 ? 1000 : 5000 });
    const [, due] = (await redis.command('ZRANGE', 'celeriac:parked:celery', 0, 0, 'WITHSCORES')) as string[];
    dues.push(Number(due));
  }
  const [first = 0, second = 0, third = 0] = dues;
  expect(second - first).toBeGreaterThan(1900);
  // 5000 seconds after the first call, not after the third.
  expect(third - first).toBeLessThan(4000.001);
  await makeDue(redis);
  await until('it to run', () => runs.length === 1);
});

test('a debounced call creates a new task if the previous one was revoked', async () => {
  const revoked = await index(app, 'revoked', { key: 'revoked', wait: 3600 });
  const since = (): Promise<unknown> => redis.command('HGET', 'celeriac:debounce:notes.index:revoked', 'since');
  const before = await since();
  await revoked.revoke();
  const next = await index(app, 'later', { key: 'revoked', wait: 3600 });
  // `maxWait` counts from this call.
  expect(Number(await since())).toBeGreaterThan(Number(before));
  await until('workers to know it', async () => (await redis.command('EXISTS', 'celeriac:revoked')) === 1);
  expect((await index(other, 'later', { key: 'revoked', wait: 3600 })).id).toBe(next.id);
  await makeDue(redis);
  expect(await next.get({ timeout: 60 })).toBe('later is indexed');
  await expect(revoked.get({ timeout: 60 })).rejects.toThrow('revoked');
});

test('a debounced call replaces a call that a stopping worker has requeued', async () => {
  const first = await index(app, 'before the restart', { key: 'restart', wait: 3600 });
  await worker.stop();
  expect(await redis.command('LLEN', 'celery')).toBe(1);
  const second = await index(other, 'after the restart', { key: 'restart', wait: 0.01 });
  expect([second.id, await redis.command('LLEN', 'celery')]).toEqual([first.id, 0]);
  worker = await keepForFile(async () => autoClose(await startTestWorker(app)));
  expect(await first.get({ timeout: 60 })).toBe('after the restart is indexed');
  expect(runs).toEqual(['after the restart']);
});

test('a debounced call runs after its wait has elapsed', async () => {
  expect(await (await index(app, 'short', { key: 'short', wait: 0.1 })).get({ timeout: 60 })).toBe('short is indexed');
});

test('debounced calls are merged only if both their task and their key are the same', async () => {
  const long = 'a'.repeat(300);
  const calls = [
    ['mail', 'daily:7'],
    ['mail:daily', '7'],
    ['mail', '{"id":7}'],
    ['mail', `${long}1`],
    ['mail', `${long}2`],
  ] as const;
  const send = async ([task, key]: (typeof calls)[number]) =>
    (await app.sendTask(task, { queue: 'unserved', debounce: { key, wait: 3600 } })).id;
  const ids = await Promise.all(calls.map(send));
  expect(new Set(ids).size).toBe(calls.length);
  expect(await Promise.all(calls.map(send))).toEqual(ids);
});

test.each([
  [{ key: '', wait: 1 }, {}, /debounce\.key must be a number or a string that is not empty/],
  [{ key: 'note {id}', wait: 1 }, {}, /debounce\.key is no template, so \{id\} would merge all calls/],
  [{ key: '{ note.id }', wait: 1 }, {}, /is no template/],
  [{ key: '{header:x-tenant}', wait: 1 }, {}, /is no template/],
  [{ key: 1, wait: 0 }, {}, /debounce\.wait must be a number of seconds above 0/],
  [{ key: 1, wait: 5, maxWait: 1 }, {}, /debounce\.maxWait must be .* not below wait \(5\)/],
  [{ key: 1, wait: 5, maxwait: 9 }, {}, /debounce has no option "maxwait" \(known are key, wait, maxWait\)/],
  [{ key: 1, wait: 5 }, { countdown: 3 }, /debounce and countdown exclude each other/],
])('the debounce option %j with the call options %j is rejected', async (debounce, options, message) => {
  await expect(app.sendTask('notes.index', { debounce, ...options })).rejects.toThrow(message);
});
