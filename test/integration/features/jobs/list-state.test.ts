/** A `state` that the items change in the wrong place: the error, the result of its advice, and the correct uses. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import type { TaskContext } from '../../../../src/index.ts';
import { useRedis } from '../../../support/fixture.ts';
import { openShop, resultOf } from '../../../support/shop.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;
beforeEach(() => void (shop = openShop(server.freshDb())));

type Handler = (task: TaskContext) => Promise<unknown>;
type Count = { count: number };

const ROWS = [...Array(20).keys()];
const CHANGED = 'only its copy is saved. Make every change to the third argument';

const define = (handler: Handler) => shop.app.task(randomUUID(), { bind: true, job: true }, handler);

async function undisturbed(handler: Handler): Promise<unknown> {
  const job = define(handler);
  await shop.start();
  return resultOf(job.delay());
}

/** Runs a job that pauses or fails once, and returns the result of the resumed job. */
async function resumed(handler: Handler): Promise<unknown> {
  const job = define(handler);
  await shop.start();
  const id = await shop.jobs.createJob(job.name);
  await shop.reaches(id, 'paused', 'failed');
  return shop.app.asyncResult(await shop.jobs.resumeJob(id)).get();
}

describe.each(['list', 'cursor'])('the state of a %s', (kind) => {
  let hasStopped: boolean;
  beforeEach(() => void (hasStopped = false));

  async function loop<State>(
    task: TaskContext,
    each: (row: number, index: number, state: State) => unknown,
    state: State,
    options = {},
  ): Promise<State> {
    const source = { start: -1, read: (after: number) => ROWS.slice(after + 1), cursorOf: (row: number) => row };
    const result = await (kind === 'list'
      ? task.processWithCheckpoints(ROWS, each, { state, ...options })
      : task.processWithCursor(source, each, { state, ...options }));
    return result.state as State;
  }

  async function pauseOnce(task: TaskContext, row: number): Promise<void> {
    if (row !== 11 || hasStopped) return;
    hasStopped = true;
    await shop.jobs.pauseJob(task.request.id);
    await task.pausePoint();
  }

  const faulty: Record<string, Handler> = {
    async 'counts in the original'(task) {
      const state = { count: 0 };
      await loop(task, (_row) => (state.count += 1), state);
      return state.count;
    },
    async 'changes the original only at a late item'(task) {
      const state = { count: 0 };
      await loop(task, (row, _index, _copy) => row === 18 && (state.count = 20), state);
      return state.count;
    },
    async 'fills a buffer in the original, which is empty at each save'(task) {
      const [state, stored] = [{ buffer: [] as number[] }, [] as number[]];
      const each = (...[row]: [number, ...unknown[]]) =>
        state.buffer.push(row) === 10 && stored.push(...state.buffer.splice(0));
      await loop(task, each, state, { every: 10 });
      return stored.length;
    },
    async 'makes the original unserializable'(task) {
      const state = { seen: undefined as Set<number> | undefined };
      await loop(task, (row, _index, _copy) => (state.seen ??= new Set()).add(row), state);
      return state.seen?.size;
    },
  };

  test.each(Object.entries(faulty))('fails the job if the callback %s, also after a resume', async (_name, handler) => {
    await expect(resumed(handler)).rejects.toThrow(CHANGED);
  });

  const START = Object.freeze({ count: 0, since: new Date(0), most: 5n });
  const counting = (task: TaskContext) => async (row: number, _index: number, state: Count) => {
    await pauseOnce(task, row);
    state.count += 1;
  };

  test.each<[string, (task: TaskContext) => Promise<Count>]>([
    ['changes the third argument, as the error advises', (task) => loop(task, counting(task), { count: 0 })],
    ['starts from a frozen constant', (task) => loop<Count>(task, counting(task), START)],
    ['is wrapped', (task) => loop<Count>(task, (...all) => counting(task)(...all), { count: 0 })],
    [
      'keeps the original equal to the copy, also in an item that fails',
      (task) => {
        const shown = { count: 0 };
        const each = (row: number, _index: number, state: Count) => {
          shown.count = state.count += 1;
          if (row !== 11 || hasStopped) return;
          hasStopped = true;
          throw new Error('the database is down');
        };
        return loop(task, each, shown);
      },
    ],
  ])('survives an interruption if the callback %s', async (_name, handler) => {
    expect(await resumed(async (task) => (await handler(task)).count)).toBe(20);
    expect(shop.warnings()).toEqual([]);
  });

  test('is returned as it was if the callback takes the third argument and never needs to change it', async () => {
    const each = (row: number, _index: number, rejected: number[]) => row < 0 && rejected.push(row);
    expect(await undisturbed((task) => loop(task, each, []))).toEqual([]);
    expect(shop.warnings()).toEqual([]);
  });
});
