import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';
import { CHECKED_RELEASES } from '../support/released.ts';

test.each(CHECKED_RELEASES)('results, messages, jobs and schedules of %s are read without loss', async (commit) => {
  expect(await runCheck('data/check.mjs', [commit])).toMatch(/^([1-9]\d+) of \1 items opened whole$/);
});
