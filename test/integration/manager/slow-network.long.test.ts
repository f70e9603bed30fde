/** With high latency to Redis, the job manager's API is slow but still responds. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { SlowLine } from '../../support/slow-network.ts';
import { until } from '../../support/until.ts';

let redis: TestServer;
let line: SlowLine;
let api: JobApi;

beforeEach(async () => {
  redis = await startServer();
  const url = `${redis.url}/0`;
  const app = new Celeriac('near', { brokerUrl: url, resultBackend: url });
  app.task('far.task', () => 1);
  autoClose(await startTestWorker(app));
  line = await SlowLine.start(url, { delayMs: 300 });
  api = await startJobApi(line.url);
});
afterEach(() => {
  line.line.delayMs = 0;
});

test('the API can query workers over a slow network, and does not mistake seconds of latency for a Redis outage', async () => {
  const status = async (): Promise<number> => (await api.ask(keyOf('root'), 'GET', '/jobs')).status;
  await until('it has connected', async () => (await status()) === 200);
  const { body } = await api.ask(keyOf('root'), 'GET', '/tasks');
  expect(body['tasks']).toContain('far.task');

  line.line.delayMs = 1_900;
  // The first requests may be rejected, until the manager has measured the latency.
  await until('it has seen that', async () => (await status()) === 200 && (await status()) === 200);
  expect(await status()).toBe(200);
});
