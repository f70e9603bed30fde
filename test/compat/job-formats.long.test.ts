/** What the formats from 6 on have added, which is mostly the data of jobs. One test for all releases would exceed its time limit. */
import { describe, expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';
import { releasesSince } from '../support/released.ts';

describe.each([
  ['waiting steps, items ahead of a cursor and priorities in wait lists of format 6', 'calls', 'ffc54dd'],
  ['suspended jobs, their values and the errors of steps of format 7', 'waits', 'b2a4dc2'],
  ['start versions, attempts of steps, timeouts and races of format 8', 'lifetimes', 'd65e2d8'],
  ['carriers, waiting copies, replacements and layouts of formats 9 to 12', 'copies', '054f7bd'],
  ['the writers of checkpoints of format 13', 'marks', '36df844'],
  ['the cancelled jobs of format 14', 'cancels', 'aee8393'],
  ['the ends without an outcome of format 15', 'ends', '5f8d5bc'],
] as const)('%s', (_data, check, first) => {
  test.each(releasesSince(first))('are read from %s without loss', async (commit) => {
    expect(await runCheck(`data/${check}.mjs`, [commit])).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  });
});
