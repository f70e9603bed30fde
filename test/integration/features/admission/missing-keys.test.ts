/** Calls whose key is missing, partial or no short text stay within their limit, and apart from other keys. */
import { expect, test } from '@jest/globals';
import { onCleanup } from '../../../support/cleanup.ts';
import { useRedis } from '../../../support/fixture.ts';
import { openShop, resultOf } from '../../../support/shop.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const LONG = 'x'.repeat(300);

/** Starts a worker with a task whose runs note their label, and last until `finish`. */
async function open(options: object, settings = {}) {
  const { app, lines } = openShop(server.freshDb(), settings);
  const started: number[] = [];
  const gate = Promise.withResolvers<null>();
  const task = app.task('work', options, async (label: number, _account: unknown = null, _region: unknown = null) => {
    started.push(label);
    await gate.promise;
    return label;
  });
  await testWorker(app, { concurrency: 10 }).start();
  onCleanup(() => gate.resolve(null));
  return { app, lines, task, started, finish: () => gate.resolve(null) };
}

test.each<[what: string, limits: object, keys: unknown[][], running: number[]]>([
  ['a missing key', { by: 1 }, [[null], [], ['null'], ['']], [0, 2, 3]],
  ['a missing key and keepOrder', { by: 1, keepOrder: true }, [[null], [null], ['a']], [0, 2]],
  ['a missing part', { by: [1, 2] }, [['a'], ['a', null], ['b'], ['a', 'eu']], [0, 2, 3]],
  ['a long text', { by: 1 }, [[LONG], [LONG], [`${LONG}y`]], [0, 2]],
  ['an object', { by: 1 }, [[{ a: 1, b: 2 }], [{ b: 2, a: 1 }], [{ a: 2 }]], [0, 2]],
  ['by: []', { by: [] }, [['a'], ['b']], [0]],
  ["onBadKey: 'run'", { by: [1, 2], onBadKey: 'run' }, [['a'], ['a'], [], []], [0, 1, 2, 3]],
])('with %s, a limit of one lets only the first call of each key run', async (_what, limits, keys, running) => {
  const { app, task, started, finish } = await open({ limits: { concurrency: 1, ...limits } });
  const sent = keys.map((key, label) => app.sendTask(task.name, { args: [label, ...key] }));
  const waiting = async () => (await app.control.listWaiting({ state: 'limited' })).tasks.length;
  await until('each call runs or waits', async () => started.length + (await waiting()) === keys.length);
  expect(started.toSorted()).toEqual(running);
  finish();
  expect(await Promise.all(sent.map(resultOf))).toEqual([...keys.keys()]);
});

test("tasks that lack the argument of a queue's limit share one key, with one warning", async () => {
  const celeriacQueueLimits = { celery: { concurrency: 1, by: 'tenant' } };
  const { app, lines, task, started } = await open({}, { celeriacQueueLimits });
  await Promise.all([task.delay(0), task.delay(1)]);
  await until('one waits', async () => (await app.control.listWaiting({ state: 'limited' })).tasks.length === 1);
  await until('one runs', () => started.length > 0);
  expect(started).toEqual([0]);
  expect(lines.filter((line) => line.includes('shares its limit'))).toEqual([
    expect.stringContaining('the message has no argument tenant'),
  ]);
});

test('a unique task drops a call with an equal list, but none that lacks a part of its key', async () => {
  const { task, started, finish } = await open({ unique: { by: [1, 2] } });
  const sent = [task.delay(0, [1, 2], 'eu'), task.delay(1, [2, 1], 'eu'), task.delay(2, 'a'), task.delay(3, 'a')];
  await until('they run', () => started.length === sent.length);
  await expect(resultOf(task.delay(4, [1, 2], 'eu'))).rejects.toThrow('duplicate');
  finish();
  expect(await Promise.all(sent.map(resultOf))).toEqual([0, 1, 2, 3]);
});
