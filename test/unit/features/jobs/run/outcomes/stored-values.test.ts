/** Results and cursors that a later run would not get back as they were. */
import { describe, expect, test } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import { Retry } from '../../../../../../src/index.ts';
import type { TaskContext } from '../../../../../../src/tasks/context/context.ts';
import { fail, newJob, upTo } from '../runs.ts';

test.each<[string, (task: TaskContext) => Promise<unknown>]>([
  ['step "a"', (task) => task.step('a', () => ({ body: new Blob(['text']) }))],
  ['an item', (task) => task.processWithCheckpoints([1, 2], () => new Blob(['text']), { collect: true })],
])('a Blob in the result of %s causes one warning', async (what, handler) => {
  const run = newJob();
  await run(handler);
  expect(run.warnings()).toEqual([expect.stringContaining(`Blob in the result of ${what}`)]);
});

describe('a cursor that is stored as another type', () => {
  class ObjectId {
    readonly n: number;
    constructor(n: number) {
      this.n = n;
    }
    toJSON = (): string => `id${this.n}`;
  }
  const source = {
    start: new ObjectId(0),
    // Like MongoDB, it finds nothing after a value of another type.
    read: (after: ObjectId) => [1, 2, 3].filter((n) => n > after.n),
    cursorOf: (n: number) => new ObjectId(n),
  };

  test('causes a warning, and fails a later run that reads nothing until read converts it', async () => {
    const run = newJob();
    await expect(run((task) => task.processWithCursor(source, (n) => n < 2 || fail()))).rejects.toThrow('refused');
    expect(run.warnings()).toEqual([expect.stringMatching(/ObjectId.*Return a string or number from cursorOf/u)]);
    await expect(run((task) => task.processWithCursor(source, () => 0))).rejects.toThrow('read yielded nothing');
    const read = (after: ObjectId) => source.read(new ObjectId(Number(JSON.stringify(after).slice(3, -1))));
    expect(await run((task) => task.processWithCursor({ ...source, read }, () => 0))).toEqual({ processed: 3 });
  });

  test('does not fail a later run if it had reached its end', async () => {
    const run = newJob();
    await expect(run((task) => task.processWithCursor(source, () => 0).then(fail))).rejects.toThrow('refused');
    expect(await run((task) => task.processWithCursor(source, fail))).toEqual({ processed: 3 });
  });
});

class Page {
  number = 1;
}

test.each<[unknown, string[]]>([
  [{ after: [new Page()] }, ['Page']],
  [{ after: [new URLSearchParams('a=1')] }, []],
  [['2026-01-02', 1n, new URL('https://example.com'), Buffer.from('a'), { id: null }], []],
])('the cursor %p causes the warnings %p', async (cursor, expected) => {
  const run = newJob();
  await run((task) => task.processWithCursor({ ...upTo(1), cursorOf: () => cursor as number }, () => 0));
  expect(run.warnings()).toEqual(expected.map((text) => expect.stringContaining(text)));
});

test('a cursor with concurrency finishes under a quota that snoozes its slow first item', async () => {
  const run = newJob();
  const done: number[] = [];
  const handler = (task: TaskContext) => {
    let quota = 3;
    const each = async (n: number) => {
      if (n === 1) for (let turn = 0; turn < 5; turn += 1) await setImmediate();
      if ((quota -= 1) < 0) task.snooze(1);
      done.push(n);
    };
    return task.processWithCursor(upTo(8), each, { concurrency: 4 });
  };
  await expect(run(handler)).rejects.toBeInstanceOf(Retry);
  await expect(run(handler)).rejects.toBeInstanceOf(Retry);
  expect(await run(handler)).toEqual({ processed: 8 });
  expect(done.toSorted()).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
});
