/** Results and names of steps that Redis would not return as the handler gave them. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { chain, group, type TaskContext } from '../../../../src/index.ts';
import { useRedis } from '../../../support/fixture.ts';
import { openShop, resultOf } from '../../../support/shop.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;
beforeEach(() => void (shop = openShop(server.freshDb())));

/** Runs `work` in two runs of one job, and returns what it has returned in each. */
async function twice(work: (task: TaskContext) => Promise<unknown>): Promise<unknown[]> {
  const seen: unknown[] = [];
  const job = shop.app.task(randomUUID(), { bind: true, job: true }, async (task) => {
    if (seen.push(await work(task)) === 1) throw task.snooze(0);
  });
  await shop.start();
  await resultOf(job.delay());
  return seen;
}

describe.each<[string, <Result>(task: TaskContext, work: () => Promise<Result>) => Promise<Result>]>([
  ['a step', (task, work) => task.step('send', work)],
  [
    'an item',
    async (task, work) => (await task.processWithCheckpoints([1], work, { collect: true })).results[0] as never,
  ],
])('the result of %s', (_kind, stored) => {
  test('is the working result object of its send, also in a replay', async () => {
    let calls = 0;
    const double = shop.app.task('double', (n: number) => ((calls += 1), n * 2));
    const seen = await twice(async (task) => (await stored(task, () => double.delay(7))).get());
    expect({ seen, calls }).toEqual({ seen: [14, 14], calls: 1 });
  });

  test('has result objects at any depth, and keeps an array that only looks like one', async () => {
    const double = shop.app.task('double', (n: number) => n * 2);
    const send = async () => ({
      groups: [await group([double.s(1), double.s(2)]).applyAsync()],
      last: await chain(double.s(3), double.s()).applyAsync(),
      row: [['id', null], null],
    });
    const seen = await twice(async (task) => {
      const { groups, last, row } = await stored(task, send);
      return [await groups[0]?.get(), await last.get(), await last.parent?.get(), row];
    });
    const expected = [[2, 4], 12, 6, [['id', null], null]];
    expect(seen).toEqual([expected, expected]);
  });
});

test('the result of an eager call in a step has its value', async () => {
  const double = shop.app.task('double', (n: number) => n * 2);
  const job = shop.app.task('job', { bind: true }, async (task) =>
    (await task.step('a', () => double.apply({ args: [7] }))).get(),
  );
  await shop.start();
  expect(await resultOf(job.delay())).toBe(14);
});

test('steps, sleeps, calls and items whose names end in half an emoji run once', async () => {
  const half = 'Party 🎉'.slice(0, 7);
  const effects: string[] = [];
  const child = shop.app.task('child', () => effects.push('call'));
  const seen = await twice(async (task) => [
    await task.step(`step ${half}`, () => effects.push('step')),
    await task.sleep(`sleep ${half}`, 0.2).then(() => 'slept'),
    await task.call(`call ${half}`, child.s()),
    (await task.processWithCheckpoints([{ id: half }], () => effects.push('item'), { collect: true })).results,
  ]);
  expect(effects).toEqual(['step', 'call', 'item']);
  expect(seen).toEqual(Array.from({ length: 2 }, () => [1, 'slept', 2, [3]]));
});
