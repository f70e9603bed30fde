/** The commands that repeated requests cost on a Redis with many keys. */
import { beforeAll, expect, test } from '@jest/globals';
import { PACES } from '../../../src/manager/command-budget.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { testPort } from '../../support/channel.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

let api: JobApi;
const get = (path: string) => api.ask(keyOf('root'), 'GET', path);

beforeAll(async () => {
  for (const pace of Object.values(PACES)) Object.assign(pace, { minPauseMs: 600_000 });
  const url = `${(await startServer()).url}/0`;
  await testPort(url).command('EVAL', "for i = 1, 3000 do redis.call('SET', i, '') end", 0);
  api = await startJobApi(url);
  await get('/metrics');
  await until('the first scans for jobs to end', () => api.app.broker.command('EXISTS', 'celeriac:jobs:has-tasks'));
});

async function commandsOf(paths: string[]): Promise<unknown> {
  await api.app.broker.command('CONFIG', 'RESETSTAT');
  for (const path of paths) expect((await get(path)).status).toBe(200);
  return api.app.broker.command('INFO', 'commandstats');
}

test('a further scrape neither scans nor asks the workers', async () => {
  expect(await commandsOf(['/metrics'])).not.toMatch(/cmdstat_(?:scan|publish):/u);
});

test('the first search finds a task in a new queue, and polling it does not scan again', async () => {
  const { id } = await api.app.sendTask('tasks.add', { queue: 'typo' });
  expect((await get(`/tasks/${id}/why`)).body).toMatchObject({ place: 'queued', queue: 'typo' });
  const polls = [`/tasks/${id}/why`, `/tasks/${id}/workflow`, `/waiting?search=${id}`];
  expect(await commandsOf(polls)).not.toContain('cmdstat_scan:');
  expect((await get('/metrics')).text).toContain('celeriac_queue_length{queue="typo"} 1');
});
