import { expect, test } from '@jest/globals';
import type { HistoryState, TaskRecord } from '../../../src/features/history/record.ts';
import { runsByName } from '../../../src/operations/health/reading/runs.ts';
import { latestOutcomes, mayBeOutdated } from '../../../src/operations/health/latest-outcomes.ts';

function run(atMs: number, state: HistoryState, before: HistoryState[] = ['STARTED']): TaskRecord {
  const steps = [...before, state].map((each) => ({ state: each, atMs, worker: 'w' }));
  return { id: String(atMs), name: 'digest', state, atMs, recordedAtMs: atMs, worker: 'w', steps };
}

test('the latest outcome of a name is that of its last run that has ended', () => {
  const tasks = [run(2, 'LOST'), run(1, 'SUCCESS'), run(3, 'RETRY')];
  expect(latestOutcomes(tasks, 0).get('digest')?.state).toBe('LOST');
});

const isOutdated = (task: TaskRecord, sentMs: number | null, sinceMs = 0): boolean =>
  [...latestOutcomes([task], sinceMs).values()].some((latest) => mayBeOutdated(latest, sentMs));

test('a failure without events, or older than all events, says nothing about a later run', () => {
  expect([0, 60_000, null].map((sentMs) => isOutdated(run(1, 'FAILURE', []), sentMs))).toEqual([false, true, true]);
  expect([0, 2].map((sinceMs) => isOutdated(run(1, 'FAILURE'), 60_000, sinceMs))).toEqual([false, true]);
});

test('the failure of a replacement is a symptom of the task that was sent', () => {
  const failed = run(1, 'FAILURE');
  const replaced = { ...failed, steps: failed.steps.map((step) => ({ ...step, name: 'sent' })) };
  expect(runsByName([replaced], 0, []).find(({ name }) => name === 'sent')?.latest?.state).toBe('FAILURE');
});
