/** Each documented kind of resumable job keeps its position through any two of a pause, a retry, a failure and a kill. */
import { test } from '@jest/globals';
import { useRedis } from '../../../support/fixture.ts';
import { expectPositionsKept, PLANS, PLANS_WITH_OPTION } from '../../../support/interruptions.ts';
import { releasedCheckout, whyNotReleased } from '../../../support/released.ts';

const server = useRedis();
const RELEASE = '654ddc0';
const testWithRelease = (await whyNotReleased(RELEASE)) === undefined ? test : test.skip;

test.each(['never', 'at the start', 'at each row'])(
  'a job that reports progress %s skips no row, and repeats none that it has saved',
  (time) =>
    expectPositionsKept(
      server.freshDb(),
      [...PLANS, ...PLANS_WITH_OPTION].filter(({ reports }) => reports === time),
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

testWithRelease(
  'a job keeps its position if it runs here between two runs on 1.3.5',
  async () => {
    const old = await releasedCheckout(RELEASE);
    // In 1.3.5, a report before `load()` erases the position.
    const plans = PLANS.filter(({ kind, reports }) => reports === 'at each row' || kind === 'pauseOnProgress');
    await expectPositionsKept(server.freshDb(), plans, { checkouts: [old, undefined, old] });
  },
  240_000,
);

testWithRelease(
  'a job keeps its position if 1.3.5 takes over its second run',
  async () => {
    const old = await releasedCheckout(RELEASE);
    // In 1.3.5, a second run that reports progress erases the handler's position.
    const plans = PLANS.filter(({ reports }) => reports === 'never');
    await expectPositionsKept(server.freshDb(), plans, { checkouts: [undefined, old, undefined] });
  },
  240_000,
);
