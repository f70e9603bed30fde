/** Each documented kind of resumable job keeps its position through any two of a pause, a retry, a failure and a kill. */
import { test } from '@jest/globals';
import { useRedis } from '../../../support/fixture.ts';
import { expectPositionsKept, PLANS } from '../../../support/interruptions.ts';
import { FORMAT_15, RELEASE, testWithRelease } from '../../../support/released.ts';

const server = useRedis();

test.each(['never', 'at the start', 'at each row'])(
  'a job that reports progress %s skips no row, and repeats none that it has saved',
  (time) =>
    expectPositionsKept(
      server.freshDb(),
      PLANS.filter(({ reports }) => reports === time),
    ),
  240_000,
);

test('a job keeps its position in pool prefork', async () => {
  const plans = PLANS.filter(
    ({ kind, reports, stops }) => kind === 'save' && reports === 'at each row' && stops[1]?.[1] === 3,
  );
  // Four jobs of each round keep their child until the kill.
  await expectPositionsKept(server.freshDb(), plans, { args: ['-P', 'prefork', '-c', '5'] });
}, 240_000);

testWithRelease.each([
  ['2.0.0 has its first and last run', { 0: RELEASE, 2: RELEASE }],
  ['2.0.0 has its second run', { 1: RELEASE }],
  ['1.4.6 has begun it', { 0: FORMAT_15 }],
])(
  'a job keeps its position if %s',
  (_, releasedRuns) =>
    expectPositionsKept(
      server.freshDb(),
      PLANS.filter(({ reports }) => reports !== 'at the start'),
      { releasedRuns },
    ),
  240_000,
);
