/** A `state` that the items change in the wrong place: the warning, the result of its advice, and the uses without one. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import type { TaskContext } from '../../../../src/index.ts';
import { runTask } from '../../../../src/testing/index.ts';
import { useRedis } from '../../../support/fixture.ts';
import { openShop, resultOf } from '../../../support/shop.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;
beforeEach(() => void (shop = openShop(server.freshDb())));

type Handler = (task: TaskContext) => Promise<unknown>;
type Count = { count: number };

const ROWS = [...Array(20).keys()];
const WARNING = expect.stringContaining('saves only a JSON copy of the option state');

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
    async 'counts in a local variable'(task) {
      let count = 0;
      await loop(task, (_row, _index) => (count += 1), { count });
      return count;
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

  describe.each(Object.entries(faulty))('with a callback that %s', (_name, handler) => {
    test('causes one warning in an undisturbed run, whose result stays right', async () => {
      expect(await undisturbed(handler)).toBe(20);
      expect(shop.warnings()).toEqual([WARNING]);
    });

    test('causes that warning in runTask', async () => {
      const { result, logs } = await runTask(define(handler));
      expect(result).toBe(20);
      expect(logs.filter(({ level }) => level.startsWith('warn')).map(({ message }) => message)).toEqual([WARNING]);
    });
  });

  test('causes the warning in the run that loses a change, even if no later run makes one', async () => {
    const result = await resumed(async (task) => {
      const state = { rejected: [] as number[] };
      await loop(task, (row, _index, _copy) => (row === 9 ? state.rejected.push(row) : pauseOnce(task, row)), state);
      return state.rejected;
    });
    expect(result).toEqual([]);
    expect(shop.warnings()).toEqual([WARNING]);
  });

  test('causes the warning in the run that loses a change by a wait', async () => {
    const job = define(async (task) => {
      const state = { rejected: [] as number[] };
      const each = (row: number, _index: number, _copy: unknown) =>
        row === 9 ? state.rejected.push(row) : row === 11 && task.waitFor('approval');
      await loop(task, each, state);
      return state.rejected;
    });
    await shop.start();
    const id = await shop.jobs.createJob(job.name);
    await until('the job is suspended', () => shop.warnings().length > 0);
    await shop.jobs.sendToJob(id, 'approval', true);
    expect(await shop.app.asyncResult(id).get()).toEqual([]);
    expect(shop.warnings()).toEqual([WARNING]);
  });

  const START = Object.freeze({ count: 0, since: new Date(0), most: 5n });
  const counting = (task: TaskContext) => async (row: number, _index: number, state: Count) => {
    await pauseOnce(task, row);
    state.count += 1;
  };

  test.each<[string, (task: TaskContext) => Promise<Count>]>([
    ['changes the third argument, as the warning advises', (task) => loop(task, counting(task), { count: 0 })],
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
  ])('survives an interruption without a warning if the callback %s', async (_name, handler) => {
    expect(await resumed(async (task) => (await handler(task)).count)).toBe(20);
    expect(shop.warnings()).toEqual([]);
  });

  test('causes no warning if the callback takes the third argument and never needs to change it', async () => {
    const each = (row: number, _index: number, rejected: number[]) => row < 0 && rejected.push(row);
    expect(await undisturbed((task) => loop(task, each, []))).toEqual([]);
    expect(shop.warnings()).toEqual([]);
  });

  test('is not serialized for the warning at each save', async () => {
    let reads = 0;
    const original = { toJSON: () => ((reads += 1), { count: 0 }) } as unknown as Count;
    await runTask(define((task) => loop(task, (_row, _index, state) => (state.count += 1), original, { every: 1 })));
    // Twice at the start, after items 1, 2, 4, 8 and 16, and at the end.
    expect(reads).toBe(8);
  });
});
