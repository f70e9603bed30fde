import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';

test('every public name of a released version still exists and accepts the same input', async () => {
  expect(await runCheck('surface/compare.mjs')).toMatch(/^0 of [1-9]\d{3,} disappeared/);
});
