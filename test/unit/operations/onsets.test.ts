import { expect, test } from '@jest/globals';
import { condition } from '../../../src/operations/health/condition.ts';
import { Onsets } from '../../../src/operations/health/onsets.ts';

const full = condition('redis-full', 'critical', { subject: 'broker', summary: 'Full', next: 'raise maxmemory' });

test('only a condition without a start counts from when it was first seen', () => {
  const onsets = new Onsets();
  onsets.record([full], 10);
  expect(
    onsets.record([full, { ...full, subject: 'results' }, { ...full, kind: 'no-beat', sinceMs: 5 }], 20),
  ).toMatchObject([
    { sinceMs: 10, isFirstSeen: true },
    { sinceMs: 20, isFirstSeen: true },
    { sinceMs: 5, isFirstSeen: false },
  ]);
});

test.each([
  ['starts again after it has cleared', false, 30, 30],
  ['keeps its start if a reading skips it', true, 30, 10],
  ['starts again after minutes without a check', true, 200_000, 200_000],
])('a condition %s', (_name, isSkipped, nowMs, sinceMs) => {
  const onsets = new Onsets();
  onsets.record([full], 10);
  onsets.record([], 20, () => isSkipped);
  expect(onsets.record([full], nowMs)).toMatchObject([{ sinceMs }]);
});
