/** What formats 2 to 5 have added. In one file with the other data, a run of all releases would exceed its time limit. */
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
