/** What each format has added. With data.long.test.ts, a run of all releases would exceed the time limit of one file. */
import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';

test('limits, unique keys, debounced tasks and exports of format 2 are read without loss', async () => {
  expect(await runCheck('data/limits.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('failed tasks, recorded events and a paused queue of format 3 are read without loss', async () => {
  expect(await runCheck('data/history.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('task ordering records, revoked messages and statistics of format 4 are read without loss', async () => {
  expect(await runCheck('data/order.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('steps, cursors, scoped caches and crontabs with a time zone of format 5 are read without loss', async () => {
  expect(await runCheck('data/steps.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('waiting steps, items ahead of a cursor and priorities in wait lists of format 6 are read without loss', async () => {
  expect(await runCheck('data/calls.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('suspended jobs, their values and the errors of steps of format 7 are read without loss', async () => {
  expect(await runCheck('data/waits.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('start versions, attempts of steps, timeouts and races of format 8 are read without loss', async () => {
  expect(await runCheck('data/lifetimes.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('carriers, waiting copies, replacements and layouts of formats 9 to 12 are read without loss', async () => {
  expect(await runCheck('data/copies.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});
