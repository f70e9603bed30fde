/** How far a cursor reads, and which cursors it refuses. */
import { describe, expect, test } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import type { TaskContext } from '../../../../../../src/index.ts';
import { fail, newJob, upTo } from '../runs.ts';

const IDS = [1, 2, 3, 4, 5, 6, 7];

describe.each([1, 3])('with a concurrency of %i', (concurrency) => {
  /** Row 2 bounces, and so stays unsent. */
  function mailing(query: (after: number, unsent: number[]) => Iterable<number>) {
    const [sent, reads] = [[] as number[], [] as number[]];
    const read = (after: number) => {
      reads.push(after);
      const unsent = IDS.filter((id) => id === 2 || !sent.includes(id));
      return query(after, unsent);
    };
    const handler = (bad?: number) => (task: TaskContext) => {
      const send = (id: number) => setImmediate().then(() => (id === bad ? fail() : sent.push(id)));
      return task.processWithCursor({ start: 0, read, cursorOf: (id) => id }, send, { concurrency });
    };
    return { sent, reads, handler };
  }
  const byKey = (after: number) => IDS.filter((id) => id > after).slice(0, 3);

  test.each<[string, (after: number, unsent: number[]) => Iterable<number>, number[]]>([
    ['a page', byKey, [0, 3, 6, 7]],
    ['a page as a Set', (after) => new Set(byKey(after)), [0, 3, 6, 7]],
    ['a page that begins with its cursor', (after) => byKey(after - 1), [0, 3, 5, 7]],
    ['all rows, whatever the cursor', () => IDS, [0, 7]],
    ['a page of unsent rows', (_after, unsent) => unsent.slice(0, 3), [0, 3, 5, 7]],
  ])('each row runs once if read returns %s', async (_name, query, cursors) => {
    const { sent, reads, handler } = mailing(query);
    expect(await newJob()(handler())).toEqual({ processed: 7 });
    expect({ sent, reads }).toEqual({ sent: IDS, reads: cursors });
  });

  test('no page is read after a failure, and the next run reads all the others', async () => {
    const run = newJob();
    const { sent, reads, handler } = mailing(byKey);
    await expect(run(handler(5))).rejects.toThrow('refused');
    expect(reads).toEqual([0, 3]);
    expect(await run(handler())).toEqual({ processed: 7 });
    expect(sent.toSorted()).toEqual(IDS);
  });
});

test('a generator is read once', async () => {
  const reads: number[] = [];
  const read = (after: number) => (reads.push(after), upTo(3).read(after));
  await newJob()((task) => task.processWithCursor({ ...upTo(3), read }, () => 0));
  expect(reads).toEqual([0]);
});

test('a row whose cursor ends the previous page fails the job, instead of passing for a repeat', async () => {
  const read = (after: number) => [1, 2, 2, 3].filter((time) => time >= after).slice(0, 2);
  const running = newJob()((task) => task.processWithCursor({ ...upTo(0), read }, () => 0));
  await expect(running).rejects.toThrow('two items have the cursor 2');
});

describe('a cursor that contains a Date', () => {
  const byDate = {
    start: { id: 0, time: new Date(0) },
    read: ({ id }: { id: number }) => IDS.slice(id),
    cursorOf: (id: number) => ({ id, time: new Date(id) }),
  };

  test('is refused before the first item, in every run', async () => {
    const run = newJob();
    const handler = (task: TaskContext) => task.processWithCursor(byDate, fail);
    await expect(run(handler)).rejects.toThrow('Select the time as text');
    await expect(run(handler)).rejects.toThrow('Select the time as text');
  });

  test('goes on from stored progress', async () => {
    const run = newJob();
    const earlier = { ...byDate, cursorOf: (id: number) => ({ id }) };
    await expect(run((task) => task.processWithCursor(earlier, (id) => id < 3 || fail()))).rejects.toThrow('refused');
    const seen: number[] = [];
    await run((task) => task.processWithCursor(byDate, (id) => seen.push(id)));
    expect(seen).toEqual([3, 4, 5, 6, 7]);
  });
});
