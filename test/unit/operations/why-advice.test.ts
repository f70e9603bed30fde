import { expect, test } from '@jest/globals';
import type { Facts } from '../../../src/operations/state/task-location.ts';
import { advice } from '../../../src/operations/state/advice.ts';

const adviceFor = (needs: 'python' | 'other', more = {}): string | null =>
  advice({ queue: 'node', consumers: ['node@h'], waitsFor: { kind: 'consumer', needs, ...more } } as unknown as Facts);

test('the advice for a task that waits for a Python worker suggests that it was ported but not registered', () => {
  expect(adviceFor('python')).toMatch(/-Q node\. .*If you have moved the task, .* set isWritten/u);
  expect(adviceFor('python', { isUnreadable: true })).not.toContain('isWritten');
  expect(adviceFor('other')).toBe('Start such a worker with -Q node. If one runs, it is too busy to reply');
});
