/** The short forms `task.each` and `app.job`. */
import { describe, expect, test } from '@jest/globals';
import { Celeriac, type TaskContext } from '../../../../../../src/index.ts';
import { fail, newJob, upTo } from '../runs.ts';

type Form = (task: TaskContext, work: (n: number) => unknown) => Promise<unknown>;

const LIST = [1, 2, 3, 4];
const FORMS: [string, Form, Form, object][] = [
  [
    'list',
    (task, work) => task.each('rows', LIST, work, { collect: true }),
    (task, work) => task.step('rows', () => task.processWithCheckpoints(LIST, work, { collect: true })),
    { processed: 4, total: 4, results: [1, 2, 3, 4] },
  ],
  [
    'cursor',
    (task, work) => task.each('rows', upTo(4), work),
    (task, work) => task.step('rows', () => task.processWithCursor(upTo(4), work)),
    { processed: 4 },
  ],
];

describe.each(FORMS)('a %s', (_kind, short, long, result) => {
  test.each([
    ['short', short, long],
    ['long', long, short],
  ])('that has begun in the %s form goes on in the other, and is replayed', async (_name, first, second) => {
    const [run, done] = [newJob(), [] as number[]];
    await expect(run((task) => first(task, (n) => (n < 3 ? done.push(n) : fail())))).rejects.toThrow('refused');
    await expect(run((task) => second(task, (n) => done.push(n)).then(fail))).rejects.toThrow('refused');
    expect(await run((task) => first(task, fail))).toEqual(result);
    expect(done).toEqual([1, 2, 3, 4]);
  });
});

test('the lists of one handler keep their own positions', async () => {
  const [run, done] = [newJob(), [] as string[]];
  const handler = (bad?: string) => async (task: TaskContext) => {
    for (const file of ['a', 'b'])
      await task.each(file, [1, 2], (n) => (`${file}${n}` === bad ? fail() : done.push(`${file}${n}`)));
  };
  await expect(run(handler('b2'))).rejects.toThrow('refused');
  await run(handler());
  expect(done).toEqual(['a1', 'a2', 'b1', 'b2']);
});

test.each<[string, (task: TaskContext) => Promise<unknown>, string]>([
  ['a name that is used twice', (task) => task.each('a', [], fail).then(() => task.each('a', [], fail)), 'used twice'],
  [
    'a missing name',
    (task) => task.each(LIST as never, fail as never, undefined as never),
    'task.each(name, items, (item) => ...)',
  ],
  ['a missing function', (task) => task.each('a', LIST, undefined as never), 'needs a function'],
  ['a retry option', (task) => task.each('a', LIST, fail, { maxRetries: 2 } as never), 'has no option maxRetries'],
  ['a promise of a list', (task) => task.each('a', Promise.resolve(LIST) as never, fail), 'Await a promise first'],
  ['an incomplete cursor', (task) => task.each('a', { read: () => LIST } as never, fail), 'the source must be'],
])('task.each refuses %s', async (_name, handler, message) => {
  await expect(newJob()(handler)).rejects.toThrow(message);
});

test('app.job defines a bound job, with or without options', async () => {
  await using app = new Celeriac('short');
  const plain = app.job('plain', (task, n: number) => `${task.name} ${n}`);
  const limited = app.job('limited', { maxRetries: 7 }, (task) => task.name);
  expect(plain.definition.options).toMatchObject({ bind: true, job: true });
  expect(limited.definition.options).toMatchObject({ bind: true, job: true, maxRetries: 7 });
  expect(await plain.run(1)).toBe('plain 1');
});
