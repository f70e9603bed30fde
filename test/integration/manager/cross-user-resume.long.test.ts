/** A user cannot end another user's job over HTTP, whatever the messages of their own jobs contain. */
import { beforeAll, expect, test } from '@jest/globals';
import type { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';

const [alice, bob] = [keyOf('alice'), keyOf('bob')];

const redis = useRedis();
let api: JobApi;
/** The number of `jobs.wait` handlers that are running. */
let runs = 0;

function setUp(app: Celeriac): void {
  app.task('jobs.add', (x: number, y: number) => x + y);
  app.task('jobs.wait', { bind: true }, async (task) => {
    runs += 1;
    try {
      for (;;) {
        await task.pausePoint({ at: 1 });
        await new Promise((resolve) => setTimeout(resolve, 5));
      }
    } finally {
      runs -= 1;
    }
  });
}

beforeAll(async () => {
  api = await startJobApi(redis.freshDb(), {}, setUp);
  autoClose(await startTestWorker(api.app, { concurrency: 2 }));
});

async function untilStatus(caller: Record<string, string>, id: string, status: string): Promise<void> {
  await until(`job ${id} to be ${status}`, async () => {
    const { body } = await api.ask(caller, 'GET', `/jobs/${id}`);
    return body['status'] === status;
  });
}

test("a job that claims to continue another user's paused job does not change that job", async () => {
  const held = await api.create(bob, { task_name: 'jobs.wait' });
  await untilStatus(bob, held, 'running');
  await api.ask(bob, 'POST', `/jobs/${held}/pause`);
  await untilStatus(bob, held, 'paused');
  // Bypass the HTTP API, like another program that writes to the same Redis.
  const foreign = await api.manager.createJob('jobs.add', {
    args: [40, 2],
    userId: 'alice',
    metadata: { resumed_from: 'a dummy' },
    kwargs: { _job_metadata: { resumed_from: held } },
  });
  await untilStatus(alice, foreign, 'completed');
  const { body } = await api.ask(alice, 'POST', `/jobs/${foreign}/restart`);
  await untilStatus(alice, body['new_job_id'] as string, 'completed');
  const direct = await api.manager.createJob('jobs.add', {
    args: [40, 2],
    userId: 'alice',
    kwargs: { original_job_id: held },
  });
  await untilStatus(alice, direct, 'completed');
  expect((await api.ask(bob, 'GET', `/jobs/${held}`)).body).toMatchObject({
    status: 'paused',
    resumed_as: null,
    result: null,
  });
  const resumed = await api.ask(bob, 'POST', `/jobs/${held}/resume`);
  expect(resumed).toMatchObject({ status: 200, body: { original_job_id: held, user_id: 'bob' } });
  const next = resumed.body['new_job_id'] as string;
  await untilStatus(bob, next, 'running');
  await api.ask(bob, 'POST', `/jobs/${next}/cancel`);
  await until('its run to end', () => runs === 0);
});
