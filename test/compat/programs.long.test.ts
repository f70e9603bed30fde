import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';

test('programs written for 2.0.0 print their recorded output, or each difference has an upgrade step', async () => {
  expect(await runCheck('programs/run.mjs')).toMatch(/^[1-9]\d{2,} results compared, \d+ differ, all as listed$/);
});
