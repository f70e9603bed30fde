/**
 * A retry finishes before the previous attempt gets the confirmation that it was sent. The retry's outcome is not
 * overwritten.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { Proxy, pushes } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const redis = useRedis();
let url: string;
let app: Celeriac;

beforeAll(() => {
  url = redis.freshDb();
  app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
});

test.each([
  ['a task', {}],
  ['a job', { headers: { metadata: {} } }],
])('%s stays failed if its retry fails before the first attempt has finished', async (_what, options) => {
  const proxy = await Proxy.start(url);
  const worker = await startWorker({ broker: proxy.url });
  const answer = proxy.hold('reply', pushes());
  const id = randomUUID();
  await app.sendTask('tasks.fail_again', { taskId: id, ...options });
  const sent = await answer;
  await until('the second attempt to fail', () => worker.output().includes(`[${id}] raised unexpected`));
  sent.pass();
  await until('the first to be settled', () => worker.output().includes(`[${id}] retry`));
  expect(await app.asyncResult(id).state()).toBe('FAILURE');
  if ('headers' in options) expect((await new JobManager(app).getJob(id)).status).toBe('failed');
  expect(await worker.stop()).toBe(0);
});
