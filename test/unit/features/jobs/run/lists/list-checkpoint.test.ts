/** What a long list writes, and what the next run gets back after a crash, a stop or a run of another writer. */
import { describe, expect, test } from '@jest/globals';
import { MemoryKeyValue } from '../../../../../../src/backend/key-value.ts';
import { Checkpoint } from '../../../../../../src/features/jobs/run/journal/checkpoint.ts';
import { ListCheckpoint } from '../../../../../../src/features/jobs/run/lists/list-checkpoint.ts';
import { PauseChecks } from '../../../../../../src/features/jobs/run/lists/pause-checks.ts';
import type { TaskContext } from '../../../../../../src/index.ts';
import { newJob } from '../runs.ts';

const idsUpTo = (length: number) => Array.from({ length }, (_, at) => `row-${at}`);

/** Returns the store after a run that has saved after every tenth item, and has then died. */
async function crashedAfter(count: number) {
  const values = new MemoryKeyValue();
  const store = new Checkpoint('id', 'task', () => values);
  const list = new ListCheckpoint(store);
  for (let done = 10; done <= count; done += 10) await list.save('new', idsUpTo(done), { state: { done } }, {});
  return { store, list, load: () => new ListCheckpoint(store).load() };
}

test.each([
  [90, 90],
  [190, 100],
  [200, 200],
  [790, 400],
])(
  'after a crash at item %i, the next run has all ids and their state, and Python the first %i',
  async (all, whole) => {
    const { store, load } = await crashedAfter(all);
    expect(await load()).toMatchObject({ processed_ids: idsUpTo(all), state: { done: all } });
    expect(await store.load()).toMatchObject({ processed_ids: idsUpTo(whole), state: { done: whole } });
  },
);

test.each(['in the handler', 'in a step'])('a list %s goes on from its last addition after a crash', async (where) => {
  const run = newJob();
  const rows = idsUpTo(1000).map((id) => ({ id }));
  const crashed = Promise.withResolvers<undefined>();
  const started: number[] = [];
  const handler = (diesAt?: number) => (task: TaskContext) => {
    const each = (_row: object, at: number, state: { count: number }) => {
      if (at === diesAt) return (crashed.resolve(undefined), new Promise(() => undefined));
      started.push(at);
      return (state.count += 1);
    };
    const list = () => task.processWithCheckpoints(rows, each, { state: { count: 0 }, collect: true });
    return where === 'in a step' ? task.step('all', list) : list();
  };
  void run(handler(777));
  await crashed.promise;
  started.length = 0;
  const { state, results } = await run(handler());
  expect({ first: started[0], state }).toEqual({ first: 770, state: { count: 1000 } });
  expect(results).toEqual(rows.map((_, at) => at + 1));
});

test('a stop writes the whole checkpoint, without a field of its own', async () => {
  const { store, list, load } = await crashedAfter(190);
  await list.save('whole', idsUpTo(193), { state: { done: 193 } }, {});
  const expected = { processed_ids: idsUpTo(193), state: { done: 193 } };
  expect([await store.load(), await load()]).toEqual([expected, expected]);
});

describe('additions are ignored', () => {
  test.each<[string, (earlier: object) => object]>([
    ['a checkpoint of its own with the same ids', () => ({ processed_ids: idsUpTo(100) })],
    ['further ids into the one that it has loaded', (earlier) => ({ ...earlier, processed_ids: idsUpTo(120) })],
  ])('once another worker has written %s', async (_name, change) => {
    const { store, load } = await crashedAfter(190);
    const written = change((await store.load()) as object);
    await store.save(written);
    expect(await load()).toEqual(written);
  });

  test('if a late write of an earlier run has replaced one', async () => {
    const { store, list: earlier, load } = await crashedAfter(100);
    const later = new ListCheckpoint(store);
    for (const done of [110, 120]) await later.save('new', idsUpTo(done), {}, {});
    await earlier.save('new', idsUpTo(105), {}, {});
    await later.save('new', idsUpTo(130), {}, {});
    expect(await load()).toMatchObject({ processed_ids: idsUpTo(110) });
  });
});

test('a loop asks for a pause before its first items, and after each slow one', async () => {
  const checks = new PauseChecks(async () => true, 2);
  const after = (durationMs: number) => (checks.noteItem(durationMs), checks.isPauseAsked());
  expect([await after(0), await after(0), await after(20), await after(20)]).toEqual([true, true, true, true]);
});
