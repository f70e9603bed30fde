/** What the formats from 6 on have added, which is mostly the data of jobs. One test for all dumps would exceed its time limit. */
import { describe, expect, test } from '@jest/globals';
import { dumpsFor, runCheck } from '../support/released-check.ts';

describe.each([
  ['waiting steps, items ahead of a cursor and priorities in wait lists', 'calls', dumpsFor(6)],
  ['suspended jobs, their values and the errors of steps', 'waits', dumpsFor(7)],
  ['start versions, attempts of steps, timeouts and races', 'lifetimes', dumpsFor(8)],
  ['carriers, waiting copies, replacements and layouts', 'copies', dumpsFor(9)],
  ['the writers of checkpoints', 'marks', dumpsFor(13)],
  ['the cancelled jobs', 'cancels', dumpsFor(14)],
  ['the ends without an outcome', 'ends', dumpsFor(15)],
  ['the additions and hashes of lists, and the sends and failures of steps', 'lists', dumpsFor(16)],
  ['run records, the times of canvases and the runs of a beat', 'runs', dumpsFor(16)],
  ['the types of values, omitted arguments, and held and next steps', 'values', dumpsFor(17)],
])('%s', (_data, check, dumps) => {
  test.each(dumps)('are read from a dump of format $format without loss', async ({ folder }) => {
    expect(await runCheck(`data/${check}.mjs`, folder)).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  });
});
