/** The table of test/integration/features/jobs/interruptions.test.ts, with a job manager in Python. */
import { test } from '@jest/globals';
import { useRedis } from '../../../support/fixture.ts';
import { expectPositionsKept, PLANS } from '../../../support/interruptions.ts';
import { python } from '../../../support/processes.ts';

const server = useRedis();

test('a job keeps its position through any two interruptions if Python resumes it', async () => {
  const broker = server.freshDb();
  const resume = (ids: string[]) =>
    python(
      { broker },
      `from job_managers import JobManager\nprint(json.dumps([JobManager().resume_job(id) for id in ${JSON.stringify(ids)}]))`,
    ) as Promise<string[]>;
  const plans = PLANS.filter(({ kind, reports }) => reports === 'at each row' || kind === 'pauseOnProgress');
  await expectPositionsKept(broker, plans, { resume });
}, 240_000);
