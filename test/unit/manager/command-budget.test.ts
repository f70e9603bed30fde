import { expect, test } from '@jest/globals';
import { CommandBudget, PACES } from '../../../src/manager/command-budget.ts';

test.each([1, 10, 1000])('background scans of %i commands each stay within the same daily total', (commands) => {
  let total = 0;
  for (const pace of [PACES.jobScan, PACES.jobPruning, PACES.queueScan]) {
    const budget = new CommandBudget();
    for (let nowMs = 0; nowMs < 86_400_000; nowMs += 1000) {
      if (!budget.allows(pace, nowMs)) continue;
      budget.spend(commands, nowMs);
      total += commands;
    }
  }
  expect(total).toBeGreaterThan(25_000);
  expect(total).toBeLessThanOrEqual(55_000 + 3 * commands);
});
