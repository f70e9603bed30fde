import { describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { BaseTask, Celeriac, inBatches, Pause, TimeoutError, type TaskContext } from '../../../src/index.ts';
import { runTask, type RunTaskOptions } from '../../../src/testing/index.ts';
import { tempFolder } from '../../support/cleanup.ts';

const app = new Celeriac('test', { brokerUrl: 'redis://127.0.0.1:1/0' });
const ROWS = [0, 1, 2, 3, 4, 5];

type Handler = (task: TaskContext, output: number[]) => Promise<unknown>;

async function run(handler: Handler, options: RunTaskOptions<[]> = { interrupt: true }) {
  const output: number[] = [];
  const job = app.task(randomUUID(), { bind: true, job: true }, (task) => handler(task, output));
  return { ...(await runTask(job, options)), output };
}

const list = (task: TaskContext, each: (row: number) => unknown, options = {}) =>
  task.step('rows', () => task.processWithCheckpoints(ROWS, each, options));

const cursor = (task: TaskContext, each: (row: number) => unknown, options = {}) => {
  const read = (after: number): number[] => ROWS.slice(after + 1, after + 5);
  return task.step('rows', () => task.processWithCursor({ start: -1, read, cursorOf: (row) => row }, each, options));
};

describe.each([
  ['list', list],
  ['cursor', cursor],
])('only the option interrupt shows that a %s loses rows', (_kind, loop) => {
  test.each<[string, Handler]>([
    [
      'in a transaction across its items',
      async (task, output) => {
        const uncommitted: number[] = [];
        await loop(task, (row) => uncommitted.push(row));
        output.push(...uncommitted);
      },
    ],
    [
      'in a buffer',
      async (task, output) => {
        const buffer: number[] = [];
        await loop(task, (row) => buffer.push(row) === 4 && output.push(...buffer.splice(0)));
        output.push(...buffer);
      },
    ],
    [
      'in a file that it opens with "w"',
      async (task, output) => {
        const path = join(tempFolder(), 'rows');
        const file = await open(path, 'w');
        await loop(task, (row) => file.write(String(row))).finally(() => file.close());
        output.push(...Array.from(await readFile(path, 'utf8'), Number));
      },
    ],
  ])('%s', async (_habit, handler) => {
    expect(await run(handler, {})).toMatchObject({ output: ROWS, interruptions: 0 });
    expect(await run(handler)).toMatchObject({ output: [5], outcome: { kind: 'success' } });
  });
});

const savedRow = async (task: TaskContext): Promise<number> =>
  (await task.checkpoint.load<{ next: number }>())?.next ?? 0;

test.each<[string, number, Handler]>([
  [
    'steps',
    6,
    async (task, output) => {
      for (const row of ROWS) await task.step(`row ${row}`, () => output.push(row));
    },
  ],
  ['parallel steps', 6, (task, output) => Promise.all(ROWS.map((row) => task.step(`${row}`, () => output.push(row))))],
  ['a list', 7, (task, output) => list(task, (row) => output.push(row))],
  ['a list outside a step', 6, (task, output) => task.processWithCheckpoints(ROWS, (row) => output.push(row))],
  ['a cursor', 7, (task, output) => cursor(task, (row) => output.push(row))],
  ['a cursor with concurrency', 7, (task, output) => cursor(task, (row) => output.push(row), { concurrency: 3 })],
  [
    'steps in concurrent items',
    13,
    (task, output) => list(task, (row) => task.step(`row ${row}`, () => output.push(row)), { concurrency: 3 }),
  ],
  ['batches', 2, (task, output) => task.processWithCheckpoints(inBatches(ROWS, 4), (rows) => output.push(...rows))],
  [
    'lists in items',
    8,
    (task, output) =>
      task.processWithCheckpoints(inBatches(ROWS, 4), (rows) =>
        task.processWithCheckpoints(rows, (row) => output.push(row)),
      ),
  ],
  [
    'pause points with a position that includes the time',
    6,
    async (task, output) => {
      for (let next = await savedRow(task); next < 6; next += 1) {
        await task.pausePoint({ next, at: performance.now() });
        output.push(next);
      }
    },
  ],
  [
    'a save before each pause point',
    3,
    async (task, output) => {
      for (let next = await savedRow(task); next < 6; next += 1) {
        output.push(next);
        await task.checkpoint.save({ next: next + 1 });
        await task.pausePoint();
      }
    },
  ],
])('a job with %s does each row once, through %i interruptions', async (_name, interruptions, handler) => {
  const { output, logs, ...record } = await run(handler);
  expect(record).toMatchObject({ outcome: { kind: 'success' }, interruptions });
  expect(output.toSorted((a, b) => a - b)).toEqual(ROWS);
  expect(logs).toEqual([]);
});

test('a job that saves less often than it can pause ends, and shows the rows that it repeats', async () => {
  const { output, outcome } = await run(async (task, rows) => {
    for (let next = await savedRow(task); next < 4; next += 1) {
      rows.push(next);
      if (next === 2) await task.checkpoint.save({ next: 3 });
      await task.pausePoint();
    }
  });
  expect([outcome.kind, output]).toEqual(['success', [0, 0, 1, 0, 1, 2, 3]]);
});

test('a ported handler that leaves at the pause flag gets its position as a keyword', async () => {
  const output: number[] = [];
  class Ported extends BaseTask {
    async run(resume_from: { next: number } | null = null): Promise<void> {
      for (let next = resume_from?.next ?? 0; next < 6; next += 1) {
        if (await this.checkPauseSignal()) return this.saveCheckpoint({ next });
        output.push(next);
      }
    }
  }
  const { outcome, interruptions } = await runTask(app.task('ported', { job: true }, Ported), { interrupt: true });
  expect([outcome.kind, interruptions, output]).toEqual(['success', 6, ROWS]);
});

test('state and collected results cover all runs', async () => {
  const { result } = await run((task) =>
    task.processWithCheckpoints(ROWS, (row, _index, totals) => (totals.sum += row), {
      state: { sum: 0 },
      collect: true,
    }),
  );
  expect(result).toMatchObject({ state: { sum: 15 }, results: [0, 1, 3, 6, 10, 15] });
});

test('supplied results and errors outlast the interruptions, and a wait without one ends the test', async () => {
  const handler: Handler = async (task, output) => {
    await task.sleep('a day', 86_400);
    const payment = await task.step('card', () => 'card').catch(() => task.step('invoice', () => 'invoice'));
    const vote = await task.waitFor('vote', { timeout: 60, default: 'none' });
    await task.step('note', () => output.push(1));
    return [payment, vote, await task.call('ship', app.signature('ship'))];
  };
  const steps = { card: new Error('declined'), vote: new TimeoutError('late') };
  expect(await run(handler, { interrupt: true, steps: { ...steps, ship: 'parcel' } })).toMatchObject({
    result: ['invoice', 'none', 'parcel'],
    output: [1],
    steps: { invoice: 'invoice', note: 1 },
  });
  expect(await run(handler, { interrupt: true, steps })).toMatchObject({
    outcome: { kind: 'suspended' },
    sent: [{ name: 'ship' }],
  });
});

test('each run has a new id and its own copy of the arguments, and the hooks run once', async () => {
  const [ids, ends] = [new Set<string>(), [] as unknown[]];
  const options = { bind: true, job: true, onSuccess: () => void ends.push('success') } as const;
  const job = app.task('changes its input', options, async (task, rows: number[]) => {
    ids.add(task.request.id);
    const last = rows.pop();
    return [await task.step('count', () => rows.length), await task.step('last', () => last)];
  });
  const { result } = await runTask(job, { args: [[7, 8]], interrupt: true, request: { id: 'first' } });
  expect([result, [...ids], ends]).toEqual([[1, 8], ['first', expect.any(String), expect.any(String)], ['success']]);
});

test('a failure, and a pause that the handler makes itself, end the test', async () => {
  const failing = await run((task) => list(task, (row) => row < 2 || Promise.reject(new RangeError('bad row'))));
  expect(failing).toMatchObject({ error: new RangeError('bad row'), interruptions: 4 });
  expect(await run(() => Promise.reject(new Pause()))).toMatchObject({ outcome: { kind: 'paused' }, interruptions: 0 });
});

test('a job whose step has another name in each run is refused', async () => {
  await expect(run((task) => task.step(randomUUID(), () => 1))).rejects.toThrow(
    /has not ended after 2000 interruptions.*same names and ids/u,
  );
}, 60_000);
