/** Which states a run stores after a wait. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { STANDARD_KEYS as keys } from '../../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac } from '../../../../../src/index.ts';
import type { TaskContext } from '../../../../../src/tasks/context/context.ts';
import { isSuspension } from '../../../../../src/tasks/outcome/predicates.ts';
import { newJob } from './runs.ts';
import { writeProgress } from '../../../../support/write-progress.ts';

/** It never connects. */
const app = new Celeriac('shop', { resultBackend: 'redis://127.0.0.1:1' });
const WAKE = { eta: '2026-01-01T00:00:00+00:00', headers: { celeriac_snoozed: true } };

const realNow = Date.now;

afterEach(() => void jest.restoreAllMocks());

const report = (task: TaskContext, state: string | number) => task.updateState({ state: String(state) });

/** Runs the handler until it is suspended, sends the value `go`, and returns the handler's own states in a run an hour later. */
async function statesAfterWait(handler: (task: TaskContext) => Promise<unknown>): Promise<string> {
  const run = newJob();
  Object.assign(run.runtime, { app: { config: app.config } });
  expect(isSuspension(await run(handler).catch((error: unknown) => error))).toBe(true);
  const values = await run.runtime.values();
  const fields = { 'celeriac:value:go': 'true' };
  await writeProgress(values, [keys.checkpoint('id'), keys.results('id')], fields);
  run.runtime.states.length = 0;
  jest.spyOn(Date, 'now').mockImplementation(() => realNow() + 3_600_000);
  await run(handler, WAKE);
  return run.runtime.states
    .map((each) => (each as unknown[])[2])
    .filter((state) => state !== 'PROGRESS')
    .join(' ');
}

test.each<[string, (task: TaskContext) => Promise<unknown>]>([
  ['a wait', (task) => task.waitFor('go')],
  ['a wait inside an item', (task) => task.processWithCheckpoints([1], () => task.waitFor('go'))],
  ['a caught timeout', (task) => task.waitFor('never', { timeout: 60 }).catch(() => undefined)],
])('a handler that keeps its position elsewhere stores each new state after %s', async (_, wait) => {
  let row = 0;
  const states = await statesAfterWait(async (task) => {
    for (; row < 6; row += 1) {
      if (row === 3) await wait(task);
      await report(task, row);
    }
  });
  expect(states).toBe('3 4 5');
});

test('a handler whose checkpoint leads past its wait stores each new state', async () => {
  const states = await statesAfterWait(async (task) => {
    for (let row = (await task.checkpoint.load<number>()) ?? 0; row < 6; row += 1) {
      await report(task, row);
      await task.checkpoint.save(row + 1);
      if (row === 2) await task.waitFor('go');
    }
  });
  expect(states).toBe('3 4 5');
});

test('a step repeats only its latest state, although a step beside it has gone on', async () => {
  let runs = 0;
  const states = await statesAfterWait((task) => {
    runs += 1;
    const first = task.step('first', () => task.waitFor('go').then(() => report(task, 'approved')));
    const second = task.step('second', async () => {
      if (runs > 1) await first;
      for (const state of ['a', 'b', 'c']) await report(task, state);
      if (runs === 1) await task.waitFor('never');
      await report(task, 'd');
    });
    return Promise.all([first, second]);
  });
  expect(states).toBe('approved c d');
});
