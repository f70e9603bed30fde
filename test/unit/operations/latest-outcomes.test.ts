import { expect, test } from '@jest/globals';
import type { EntryOverview } from '../../../src/beat/overview.ts';
import type { HistoryState, TaskRecord } from '../../../src/features/history/record.ts';
import { runsByName } from '../../../src/operations/health/reading/runs.ts';
import { scheduleConditions } from '../../../src/operations/health/rules/schedules.ts';
import { latestOutcomes, mayBeOutdated, outcomeOfEntry } from '../../../src/operations/health/latest-outcomes.ts';

function run(atMs: number, state: HistoryState, before: HistoryState[] = ['STARTED']): TaskRecord {
  const steps = [...before, state].map((each) => ({ state: each, atMs, worker: 'w' }));
  return { id: String(atMs), name: 'digest', state, atMs, recordedAtMs: atMs, worker: 'w', steps };
}

test('the latest outcome of a name is that of its last run that has ended', () => {
  const tasks = [run(2, 'LOST'), run(1, 'SUCCESS'), run(3, 'RETRY')];
  expect(latestOutcomes(tasks, 0).get('digest')?.[0]?.state).toBe('LOST');
});

const isOutdated = (task: TaskRecord, sentMs: number | null, sinceMs = 0): boolean =>
  [...latestOutcomes([task], sinceMs).values()].flat().some((latest) => mayBeOutdated(latest, sentMs));

test('a failure without events, or older than all events, says nothing about a later run', () => {
  expect([0, 60_000, null].map((sentMs) => isOutdated(run(1, 'FAILURE', []), sentMs))).toEqual([false, true, true]);
  expect([0, 2].map((sinceMs) => isOutdated(run(1, 'FAILURE'), 60_000, sinceMs))).toEqual([false, true]);
});

test('the failure of a replacement is a symptom of the task that was sent', () => {
  const failed = run(1, 'FAILURE');
  const replaced = { ...failed, steps: failed.steps.map((step) => ({ ...step, name: 'sent' })) };
  expect(runsByName([replaced], 0, []).find(({ name }) => name === 'sent')?.latest[0]?.state).toBe('FAILURE');
});

const entry = (name: string, lastRunAt = 0): EntryOverview => ({
  ...{ name, task: 'digest', schedule: '', source: 'settings', isEnabled: true, canRun: true },
  ...{ lastRunAt, nextRunAt: null, overdueSeconds: null },
});
const sentBy = (periodicTask: string, task: TaskRecord): TaskRecord => ({ ...task, periodicTask });

test.each([
  [
    'name their entries',
    [entry('a'), entry('b')],
    [sentBy('a', run(1, 'FAILURE')), sentBy('b', run(2, 'SUCCESS'))],
    ['FAILURE', 'SUCCESS'],
    /"a" sends/u,
  ],
  [
    'name no entry',
    [entry('a'), entry('b')],
    [run(1, 'FAILURE'), run(2, 'SUCCESS')],
    [null, null],
    /several periodic tasks/u,
  ],
  ['name no entry, of which there is one', [entry('a')], [run(1, 'FAILURE')], ['FAILURE'], /"a" sends/u],
  [
    'include a later call of another sender',
    [entry('a')],
    [sentBy('a', run(1, 'FAILURE')), run(2, 'SUCCESS')],
    ['FAILURE'],
    /"a" sends/u,
  ],
  [
    'have moved to a Python worker',
    [entry('a', 2)],
    [sentBy('a', run(1, 'FAILURE')), run(3, 'SUCCESS')],
    ['SUCCESS'],
    /^$/u,
  ],
])('an entry has only its own outcome if the runs of its task %s', (_case, entries, tasks, states, summary) => {
  const latest = latestOutcomes(tasks, 0).get('digest');
  expect(entries.map((each) => outcomeOfEntry(each, entries, latest)?.state ?? null)).toEqual(states);
  const schedule = { entries, beat: { state: 'running', detail: '' } } as const;
  const conditions = scheduleConditions({ schedule, tasks: runsByName(tasks, 0, []), nowMs: 9 }, new Set());
  expect(conditions.map((each) => each.summary).join()).toMatch(summary);
});
