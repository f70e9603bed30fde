/** The table of test/integration/features/jobs/interruptions.test.ts, with a job manager in Python. */
import { expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { expectPositionsKept, PLANS } from '../../../support/interruptions.ts';
import { python } from '../../../support/processes.ts';

const server = useRedis();

test('a job keeps its position through any two interruptions if Python resumes it', async () => {
  const broker = server.freshDb();
  const jobs = new JobManager(autoClose(new Celeriac('operator', { brokerUrl: broker, resultBackend: broker })));
  const resume = async (ids: string[]) => {
    const resumed = (await python(
      { broker },
      `from job_managers import JobManager, client
print(json.dumps([JobManager().resume_job(id) if client.exists('checkpoint:' + id) else None for id in ${JSON.stringify(ids)}]))`,
    )) as (string | null)[];
    // Python's manager needs a checkpoint, which a job lacks only if it has failed before its first save.
    const resumeUnsaved = async (id: string) => {
      const { status, taskName } = await jobs.getJob(id);
      expect(`${status} ${taskName}`).toMatch(/^failed (?:pausePoint|list after a check in the first run)$/u);
      return jobs.resumeJob(id);
    };
    return Promise.all(ids.map(async (id, index) => resumed[index] ?? resumeUnsaved(id)));
  };
  const plans = PLANS.filter(({ kind, reports }) => reports === 'at each row' || kind === 'pauseOnProgress');
  await expectPositionsKept(broker, plans, { resume });
}, 240_000);
