/** What formats 2 to 5 have added. In one file with the other data, a run of all dumps would exceed its time limit. */
import { expect, test } from '@jest/globals';
import { dumpsFor, runCheck } from '../support/released-check.ts';

test.each(dumpsFor(2))(
  'limits, unique keys, debounced tasks and exports are read from a dump of format $format without loss',
  async ({ folder }) => {
    expect(await runCheck('data/limits.mjs', folder)).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  },
);

test.each(dumpsFor(3))(
  'failed tasks, recorded events and a paused queue are read from a dump of format $format without loss',
  async ({ folder }) => {
    expect(await runCheck('data/history.mjs', folder)).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  },
);

test.each(dumpsFor(4))(
  'task ordering records, revoked messages and statistics are read from a dump of format $format without loss',
  async ({ folder }) => {
    expect(await runCheck('data/order.mjs', folder)).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  },
);

test.each(dumpsFor(5))(
  'steps, cursors, scoped caches and crontabs with a time zone are read from a dump of format $format without loss',
  async ({ folder }) => {
    expect(await runCheck('data/steps.mjs', folder)).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  },
);
