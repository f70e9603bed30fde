/** What the formats from 6 on have added, which is mostly the data of jobs. */
import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';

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

test('the writers of checkpoints of format 13 are read without loss', async () => {
  expect(await runCheck('data/marks.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('the cancelled jobs of format 14 are read without loss', async () => {
  expect(await runCheck('data/cancels.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});

test('the ends without an outcome of format 15 are read without loss', async () => {
  expect(await runCheck('data/ends.mjs')).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
});
