/** What formats 2 to 5 have added. In one file with the other data, a run of all releases would exceed its time limit. */
import { expect, test } from '@jest/globals';
import { runCheck } from '../support/released-check.ts';
import { releasesSince } from '../support/released.ts';

test.each(releasesSince('04f51eb'))(
  'limits, unique keys, debounced tasks and exports of format 2 are read from %s without loss',
  async (commit) => {
    expect(await runCheck('data/limits.mjs', [commit])).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  },
);

test.each(releasesSince('a1af68a'))(
  'failed tasks, recorded events and a paused queue of format 3 are read from %s without loss',
  async (commit) => {
    expect(await runCheck('data/history.mjs', [commit])).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  },
);

test.each(releasesSince('cd553b5'))(
  'task ordering records, revoked messages and statistics of format 4 are read from %s without loss',
  async (commit) => {
    expect(await runCheck('data/order.mjs', [commit])).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  },
);

test.each(releasesSince('a89ae09'))(
  'steps, cursors, scoped caches and crontabs with a time zone of format 5 are read from %s without loss',
  async (commit) => {
    expect(await runCheck('data/steps.mjs', [commit])).toMatch(/^([1-9]\d*) of \1 items opened whole$/);
  },
);
