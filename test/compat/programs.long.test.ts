import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';

test('programs written for a released version still print their recorded output', async () => {
  expect(await runCheck('programs/run.mjs')).toMatch(/^([1-9]\d{2,}) of \1 results as recorded$/);
});
