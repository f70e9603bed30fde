/** User-supplied job ids, in each route and in lists. */
import { beforeAll, expect, test } from '@jest/globals';
import { useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';

const root = keyOf('root');
const IDS = [' ', 'nightly report', 'Übersicht/März 🦊', '../x?y#z%20', 'line\nbreak\0', 'x'.repeat(2000)];

const redis = useRedis();
let api: JobApi;

beforeAll(async () => {
  api = await startJobApi(redis.freshDb());
  for (const jobId of IDS) await api.manager.createJob('t.nobody', { jobId, jobType: 'typed' });
});

test('pagination lists jobs whose ids contain special characters', async () => {
  const found: unknown[] = [];
  for (let cursor: unknown = ''; cursor !== null;) {
    const more = cursor === '' ? '' : `&cursor=${encodeURIComponent(cursor as string)}`;
    const { status, body } = await api.ask(root, 'GET', `/jobs?job_type=typed&limit=1${more}`);
    expect(status).toBe(200);
    found.push(...(body['jobs'] as { job_id: string }[]).map((job) => job.job_id));
    cursor = body['next_cursor'];
  }
  expect(found.sort()).toEqual([...IDS].sort());
});

test.each(IDS.map((id) => [id.slice(0, 20), id]))(
  'a job with the id %j can be read, paused, resumed, cancelled and deleted over HTTP',
  async (_, id) => {
    const path = `/jobs/${encodeURIComponent(id)}`;
    expect(await api.ask(root, 'GET', path)).toMatchObject({ status: 200, body: { job_id: id, status: 'pending' } });
    expect(await api.ask(root, 'POST', `${path}/pause`)).toMatchObject({ status: 200, body: { status: 'paused' } });
    // Its message is still queued, so the job keeps its id.
    const resumed = await api.ask(root, 'POST', `${path}/resume`);
    expect(resumed).toMatchObject({ status: 200, body: { new_job_id: id, status: 'pending' } });
    expect(resumed.headers.get('location')).toBe(`/api/v1${path}`);
    expect(await api.ask(root, 'POST', `${path}/cancel`)).toMatchObject({ status: 200, body: { status: 'cancelled' } });
    expect((await api.ask(root, 'GET', `${path}/logs`)).status).toBe(200);
    expect((await api.ask(root, 'DELETE', `${path}?forget=true`)).status).toBe(200);
    expect((await api.ask(root, 'GET', path)).status).toBe(404);
  },
);

test('createJob rejects an empty job id', async () => {
  await expect(api.manager.createJob('t.nobody', { jobId: '' })).rejects.toMatchObject({ code: 'CELERIAC_INPUT' });
});

test('an id that is in use is rejected with the status of its job', async () => {
  const create = () => api.manager.createJob('t.nobody', { jobId: 'taken' });
  await create();
  await expect(create()).rejects.toMatchObject({ code: 'CELERIAC_JOB_CONFLICT', status: 'pending' });
  await api.manager.cancelJob('taken');
  await expect(create()).rejects.toMatchObject({ code: 'CELERIAC_JOB_CONFLICT', status: 'cancelled' });
});

test('a job whose eta is a date of another library is rejected, and leaves its id free', async () => {
  const eta = { toString: () => '2030-01-01T09:00:00Z' } as never;
  await expect(api.manager.createJob('t.nobody', { jobId: 'dated', eta })).rejects.toThrow('option eta must be a Date');
  expect(await api.manager.createJob('t.nobody', { jobId: 'dated' })).toBe('dated');
});
