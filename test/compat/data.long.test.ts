import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';

test('what a released version stored opens whole', async () => {
  expect(await runCheck('data/check.mjs')).toMatch(/^([1-9]\d+) of \1 items opened whole$/);
});

test('limits, unique keys, debounced tasks and exports of format 2 open whole', async () => {
  expect(await runCheck('data/limits.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('failed tasks, recorded events and a paused queue of format 3 open whole', async () => {
  expect(await runCheck('data/history.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});
