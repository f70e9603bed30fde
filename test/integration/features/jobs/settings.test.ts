/** A job's whole life without stored results. settings.long.test.ts has the other settings. */
import { useRedis } from '../../../support/fixture.ts';
import { describeJobLife } from '../../../support/job-stages.ts';

describeJobLife(useRedis(), { settings: { task_ignore_result: true } });
