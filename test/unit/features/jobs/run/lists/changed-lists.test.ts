/** What a later run does with a list that differs from the one in its checkpoint. */
import { describe, expect, test } from '@jest/globals';
import { inBatches, type TaskContext } from '../../../../../../src/index.ts';
import { fail, newJob } from '../runs.ts';

const rows = (...ids: unknown[]) => ids.map((id) => ({ id }));
const users = (...names: string[]) => names.map((name) => ({ name }));

describe.each<[string, <Result>(task: TaskContext, list: () => Promise<Result>) => Promise<Result>]>([
  ['outside a step', (_task, list) => list()],
  ['in a step', (task, list) => task.step('list', list)],
])('%s', (_place, around) => {
  /** Returns a function that makes the next run, which fails after `most` items. */
  function job<Item>(options: object = {}) {
    const run = newJob();
    const seen: Item[] = [];
    const next = (list: Item[], most = Infinity) => {
      const end = seen.length + most;
      const each = (item: Item) => (seen.length < end ? (seen.push(item), item) : fail());
      return run((task) => around(task, () => task.processWithCheckpoints(list, each, options)));
    };
    return {
      seen,
      next,
      stopAfter: (most: number, list: Item[]) => expect(next(list, most)).rejects.toThrow('refused'),
    };
  }

  test.each<[string, (name: string) => unknown]>([
    ['objects', (name) => ({ name })],
    ['arrays', (name) => [1, name]],
    ['dates', (name) => new Date(name.charCodeAt(0))],
    ['buffers', (name) => Buffer.from(name)],
    ['rows that share an id', (name) => ({ id: 1, name })],
    ['rows that cannot be serialized', (name) => ({ name, tags: new Set() })],
  ])('%s are known by their content', async (_kind, make) => {
    const { seen, next, stopAfter } = job();
    await stopAfter(2, ['a', 'b', 'c', 'd'].map(make));
    await expect(next(['a', 'c', 'd', 'e'].map(make))).rejects.toThrow('the finished items have changed');
    await next(['a', 'b', 'd'].map(make));
    expect(seen).toEqual(['a', 'b', 'd'].map(make));
  });

  test.each<[string, (columns: object) => unknown]>([
    ['objects', (columns) => columns],
    ['nested objects', (columns) => [{ columns, at: new Date(0), size: 2n ** 64n }]],
    ['maps', (columns) => new Map(Object.entries(columns))],
    ['rows that cannot be serialized', (columns) => ({ ...columns, tags: new Set() })],
  ])('the order of the keys of %s does not matter', async (_kind, make) => {
    const { seen, next, stopAfter } = job();
    await stopAfter(
      2,
      [1, 2, 3].map((n) => make({ n, a: 1 })),
    );
    await expect(next([1, 2, 3].map((n) => make({ a: n, n: 1 })))).rejects.toThrow('do not change its items');
    await next([1, 2, 3].map((n) => make({ a: 1, n })));
    expect(seen).toEqual([1, 2, 3].map((n) => make({ n, a: 1 })));
  });

  test.each([
    ['its index', {}],
    ['its first row', { idOf: ([first]: { name: string }[]) => first?.name }],
  ])('a finished batch that is known by %s must keep its rows', async (_name, options) => {
    const { seen, next, stopAfter } = job(options);
    await stopAfter(1, inBatches(users('a', 'c', 'd'), 2));
    await expect(next(inBatches(users('a', 'b', 'c', 'd'), 2))).rejects.toThrow('from an earlier step');
    await next(inBatches(users('a', 'c', 'd', 'e'), 2));
    expect(seen.flat()).toEqual(users('a', 'c', 'd', 'e'));
  });

  test('batches with ids may leave the list, and their rows with ids may change', async () => {
    const { seen, next, stopAfter } = job({ idOf: ([first]: { id: number }[]) => first?.id });
    await stopAfter(2, inBatches(rows(1, 2, 3, 4, 5), 2));
    await next(inBatches([{ id: 3, isSent: true }, ...rows(4, 5)], 2));
    expect(seen.flat()).toEqual(rows(1, 2, 3, 4, 5));
  });

  test('the results of items that have left the list survive several runs, and count once if they return', async () => {
    const { next, stopAfter } = job({ collect: true });
    await stopAfter(2, rows(1, 2, 3, 4, 5));
    await stopAfter(1, rows(3, 4, 5));
    await stopAfter(0, rows(4, 5));
    expect(await next(rows(2, 4, 5))).toEqual({ results: rows(2, 4, 5, 1, 3), processed: 5, total: 5 });
  });

  test.each([{}, { collect: true }])('finished items that have left the list still count, with %j', async (options) => {
    const { next, stopAfter } = job(options);
    await stopAfter(2, rows(1, 2, 3, 4, 5, 6));
    await stopAfter(1, rows(3, 4, 5, 6));
    await stopAfter(0, rows(4, 5, 6));
    expect(await next(rows(4, 5, 6))).toMatchObject({ processed: 6, total: 6 });
  });

  test('a collecting list that has lost a batch fails, because its rows may be in another', async () => {
    const { next, stopAfter } = job({ collect: true, idOf: ([first]: number[]) => first });
    await stopAfter(1, inBatches([1, 2, 3], 2));
    await expect(next(inBatches([2, 3], 2))).rejects.toThrow('1 finished items have left the list');
  });

  test('an id with half an emoji keeps its result', async () => {
    const { next, stopAfter } = job({ collect: true });
    const list = rows('🎉'.slice(0, 1), '😀'.slice(0, 1), 'last');
    await stopAfter(2, list);
    expect(await next(list)).toMatchObject({ results: list });
  });
});

test('a finished list that gets a new page fails if it collects, and otherwise runs each page', async () => {
  const [plain, collecting] = [newJob(), newJob()];
  const seen: unknown[] = [];
  for (const page of [rows(1, 2), rows(3), rows(1)])
    await plain((task) => task.processWithCheckpoints(page, ({ id }) => seen.push(id)));
  expect(seen).toEqual([1, 2, 3, 1]);
  const collect = (page: object[]) =>
    collecting((task) => task.processWithCheckpoints(page, () => 1, { collect: true }));
  await collect(rows(1, 2));
  await expect(collect(rows(3))).rejects.toThrow('give each page a task.each of its own');
});

test('a finished list counts its items again in a step that is repeated, but not for a new page outside steps', async () => {
  const [paging, stepping] = [newJob(), newJob()];
  const list = (task: TaskContext, ...ids: number[]) => task.processWithCheckpoints(rows(...ids), () => undefined);
  await paging((task) => list(task, 1, 2));
  expect(await paging((task) => list(task))).toEqual({ processed: 0, total: 0 });
  await expect(stepping((task) => task.step('list', () => list(task, 1, 2).then(fail)))).rejects.toThrow('refused');
  expect(await stepping((task) => task.step('list', () => list(task)))).toEqual({ processed: 2, total: 2 });
});

test('a function may change its item, in a later run and in a further attempt of its step', async () => {
  const run = newJob();
  const sent: string[] = [];
  const bad = new Set(['b', 'c']);
  const send = (user: { name: string; isSent?: true }) => {
    if (bad.delete(user.name)) fail();
    sent.push(user.name);
    user.isSent = true;
  };
  const handler = (task: TaskContext) => {
    const list = users('a', 'b', 'c');
    return task.step('send', () => task.processWithCheckpoints(list, send), { maxRetries: 1, defaultRetryDelay: 0 });
  };
  await expect(run(handler)).rejects.toThrow('refused');
  await run(handler);
  expect(sent).toEqual(['a', 'b', 'c']);
});

test('the content of an item is read just before it starts', async () => {
  const events: string[] = [];
  const list = ['a', 'b'].map((name) => ({ name, toJSON: () => (events.push(`read ${name}`), name) }));
  await newJob()((task) => task.processWithCheckpoints(list, ({ name }) => events.push(`run ${name}`)));
  expect(events).toEqual(['read a', 'run a', 'read b', 'run b']);
});

test('a checkpoint keeps the fields of format 15, and one without the hash of the contents is continued', async () => {
  const run = newJob();
  const list = [0, 1, 2, 3].map((sku) => ({ sku }));
  const earlier = { last_index: 3, processed_ids: [0, 1, 2, 3], total_items: 4, items_hash: 'c1cf696c439abc3c' };
  await run((task) => task.checkpoint.save(earlier));
  await run((task) => task.processWithCheckpoints(list, fail));
  expect(await run((task) => task.checkpoint.load())).toEqual({ ...earlier, content_hash: expect.any(String) });
});
