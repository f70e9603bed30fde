import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';

test('every public name of 2.0.0 exists and accepts the same input, or has an upgrade step', async () => {
  expect(await runCheck('surface/compare.mjs')).toMatch(/^[1-9]\d{3,} facts compared, \d+ differ, all as listed$/);
});
