import { expect, test } from '@jest/globals';
import type { HistoryState, TaskRecord } from '../../../src/features/history/record.ts';
import { NO_PAST } from '../../../src/operations/base/past.ts';
import { latestOutcomes, mayBeOutdated } from '../../../src/operations/health/latest-outcomes.ts';

function run(atMs: number, state: HistoryState, before: HistoryState[] = ['STARTED']): TaskRecord {
  const steps = [...before, state].map((each) => ({ state: each, atMs, worker: 'w' }));
  return { id: String(atMs), name: 'digest', state, atMs, recordedAtMs: atMs, worker: 'w', steps };
}

test('the latest outcome of a name is that of its last run that has ended', () => {
  const tasks = () => [run(2, 'LOST'), run(1, 'SUCCESS'), run(3, 'RETRY')];
  expect(latestOutcomes({ ...NO_PAST, tasks }).get('digest')?.state).toBe('LOST');
});

test('a failure without events says nothing about a run that may have been sent later', () => {
  expect([0, 60_000, null].map((sentMs) => mayBeOutdated(run(1, 'FAILURE', []), sentMs))).toEqual([false, true, true]);
  expect(mayBeOutdated(run(1, 'FAILURE'), 60_000)).toBe(false);
});
