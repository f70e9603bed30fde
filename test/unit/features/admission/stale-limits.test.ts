import { expect, test } from '@jest/globals';
import { defineTask } from '../../../support/define-task.ts';
import { isStaleLimit } from '../../../../src/features/admission/worker/stale-limits.ts';

const tasks = {
  'a.plain': {},
  'a.limited': { limits: { concurrency: 1 } },
  'a.shares': { limits: { concurrency: 1, name: 'a.lends' } },
  'a.lends': {},
  'a.renamed': { limits: { concurrency: 1, name: 'api' } },
};
const types = new Map(
  Object.entries(tasks).map(([name, options]) => [name, { definition: defineTask(name, options, () => null) }]),
);

test.each([
  ['of a task whose limit was removed', 'a.plain', true],
  ['of a task that still has it', 'a.limited', false],
  ['that another task uses', 'a.lends', false],
  ['of a task that uses a differently named limit', 'a.renamed', false],
  ['of tasks of other workers', 'b.limited', false],
  ['of a queue whose limit was removed', 'queue/mails', true],
  ['of a queue that still has it', 'queue/reports%3Abig', false],
])('a stored limit is stale only if it is no longer declared: the limit %s', (_what, name, isEnded) => {
  expect(isStaleLimit(name, types, new Map([['reports:big', {}]]))).toBe(isEnded);
});
