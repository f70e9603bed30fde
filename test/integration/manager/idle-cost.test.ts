/** The commands of a manager that has nothing to do, on a database with many keys. */
import { beforeAll, expect, test } from '@jest/globals';
import { testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { startJobApi, type JobApi } from '../../support/job-api.ts';
import { Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const sent: (readonly string[])[] = [];
let api: JobApi;

beforeAll(async () => {
  const url = server.freshDb();
  await testPort(url).command('EVAL', "for i = 1, 50000 do redis.call('SET', 'result-' .. i, '') end", 0);
  const proxy = await Proxy.start(url);
  proxy.fail((command) => {
    sent.push(command);
    return false;
  });
  api = await startJobApi(proxy.url, { taskQueues: Array.from({ length: 10 }, (_, i) => `queue-${i}`) });
});

test('an idle manager with ten queues sends at most 450,000 commands a day', async () => {
  const countOf = (key: string): number => sent.filter((command) => command.includes(key)).length;
  await until('the first scans to end', () => countOf('celeriac:jobs:has-tasks') === 2 && countOf('queue-0') > 0);
  await until('the first check of the tasks', () => countOf('celeriac:history:workers') >= 2);
  const [from, fromMs] = [sent.length, performance.now()];
  const rounds = countOf('celeriac:jobs:stopping');
  await until('four more checks of the jobs', () => countOf('celeriac:jobs:stopping') >= rounds + 4);
  expect(((sent.length - from) * 86_400_000) / (performance.now() - fromMs)).toBeLessThanOrEqual(450_000);
});

test('listing jobs starts a scan, which finds those that Python has created', async () => {
  await api.app.broker.command('MSET', 'job:meta:new', '{"task_name": "x"}', 'job_meta:old', '{"task_name": "x"}');
  // The next scan in the background is four minutes away.
  await until('both to be listed', async () => (await api.manager.listJobs()).jobs.length === 2);
});
