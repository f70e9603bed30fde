/** Job lists and their index, including many jobs with the same timestamp, and expired jobs. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../src/index.ts';
import type { JobStore } from '../../../src/features/jobs/store/access/store.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const DAY_MS = 86_400_000;

const redis = useRedis();
let port: RedisPort;
let app: Celeriac;
let manager: JobManager;
let store: JobStore;

beforeAll(async () => {
  const url = redis.freshDb();
  port = testPort(url);
  app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  manager = autoClose(new JobManager(app));
  ({ store } = await manager.parts());
});

const entry = (id: string, createdMs: number) =>
  ({ id, createdMs, status: 'completed', jobType: 'import', userId: 'ann', taskName: 'x' }) as const;

/** Returns the ids on all pages of a query. */
async function listed(query: Parameters<JobManager['listJobs']>[0], limit: number): Promise<string[]> {
  const ids: string[] = [];
  let cursor: string | null = null;
  do {
    const page = await manager.listJobs({ ...query, limit, cursor });
    ids.push(...page.jobs.map(({ jobId }) => jobId));
    cursor = page.nextCursor;
  } while (cursor !== null);
  return ids;
}

test('pagination lists each job once, including thousands with the same timestamp and jobs dated before 1970', async () => {
  const created = '2026-01-02T03:04:05+00:00';
  const ids = Array.from({ length: 3000 }, (_, i) => `${i % 2 === 0 ? 'A' : 'b'}-${String(i).padStart(4, '0')}`);
  const meta = JSON.stringify({ task_name: 'x', created_at: created, status: 'completed', job_type: 'import' });
  await port.pipeline(ids.map((id) => ['SET', store.keys.meta(id), meta] as const));
  await store.index.put(ids.map((id) => entry(id, Date.parse(created))));
  const early = JSON.stringify({ task_name: 'x', created_at: '1969-01-01T00:00:00+00:00', status: 'completed' });
  for (const id of ['early-1', 'early-2']) {
    await port.command('SET', store.keys.meta(id), early);
    await store.index.put([entry(id, Date.parse('1969-01-01T00:00:00Z'))]);
  }
  const found = await listed({}, 300);
  expect(found).toHaveLength(3002);
  expect(new Set(found)).toEqual(new Set([...ids, 'early-1', 'early-2']));
  const since = new Date(created);
  expect(await listed({ since }, 1000)).toHaveLength(3000);
  expect(await listed({ until: since }, 1)).toEqual(['early-2', 'early-1']);
});

test('a full page that ends with the last job has no next cursor', async () => {
  for (const id of ['one', 'two']) {
    await port.command('SET', store.keys.meta(id), '{"task_name": "x", "job_type": "two"}');
    await store.index.put([{ ...entry(id, 1000), jobType: 'two' }]);
  }
  expect(await manager.listJobs({ jobType: 'two', limit: 2 })).toMatchObject({ jobs: [{}, {}], nextCursor: null });
  expect((await manager.listJobs({ jobType: 'two', limit: 1 })).nextCursor).toBe('1000_two');
});

test('the manager removes expired jobs from the index in the background, and keeps old paused jobs', async () => {
  const old = Date.now() - 8 * DAY_MS;
  await store.index.put(Array.from({ length: 600 }, (_, i) => entry(`gone-${i}`, old + i)));
  await store.index.put([entry('paused', old)]);
  await port.command('SET', store.keys.meta('paused'), '{"task_name": "x", "paused": true}');
  // The index of an unused job type, with an id that no other index has.
  await port.command('ZADD', store.keys.index('type', 'forgotten'), old, 'gone-1');
  // A key with the job prefix but no id must not stop the cleanup.
  await port.command('SET', store.keys.meta(''), '{}');
  await manager.start();
  await until('the index to be clean', async () => {
    const sets = [store.keys.index('all'), store.keys.index('type', 'import'), store.keys.index('user', 'ann')];
    const counts = await port.pipeline(sets.map((set) => ['ZCOUNT', set, old, old + 1000] as const));
    const forgotten = await port.command('EXISTS', store.keys.index('type', 'forgotten'));
    return counts.every((count) => count === 1) && forgotten === 0;
  });
  expect(await manager.getJob('paused')).toMatchObject({ status: 'paused' });
});

test('job lists omit large results and errors, and set isResultOmitted', async () => {
  const large = 'x'.repeat(300_000);
  const meta = (more: object): string => JSON.stringify({ status: 'SUCCESS', result: large, ...more });
  const results: [string, string | Buffer][] = [
    ['large', meta({})],
    ['failed', meta({ status: 'FAILURE', result: { exc_type: 'E', exc_message: [large], exc_module: 'm' } })],
    ['last', JSON.stringify({ result: large, status: 'SUCCESS' })],
    ['small', meta({ result: 'fits' })],
    ['tree', `{"status": "SUCCESS", "result": {"name": "a", "children": ["${large}"]}, "children": []}`],
    ['compact', meta({ result: 'fits', children: [large] })],
  ];
  for (const [id, text] of results) {
    await port.command('SET', store.keys.meta(id), JSON.stringify({ task_name: 'x', job_type: 'bytes' }));
    await port.command('SET', `celery-task-meta-${id}`, text);
    await store.index.put([{ ...entry(id, Date.now()), jobType: 'bytes' }]);
  }
  const { jobs } = await manager.listJobs({ jobType: 'bytes' });
  expect(Object.fromEntries(jobs.map((job) => [job.jobId, [job.status, job.result, job.isResultOmitted]]))).toEqual({
    large: ['completed', null, true],
    failed: ['failed', null, true],
    last: ['completed', null, true],
    small: ['completed', 'fits', false],
    tree: ['completed', null, true],
    compact: ['completed', 'fits', false],
  });
  expect(await manager.getJob('large')).toMatchObject({ result: large });
});

test('a page of jobs ends early at its size limit, and the next page continues from there', async () => {
  const metadata = { much: 'x'.repeat(1_000_000) };
  const ids = Array.from({ length: 20 }, (_, i) => `wide-${i}`);
  const meta = JSON.stringify({ task_name: 'x', job_type: 'wide', metadata });
  await port.pipeline(ids.map((id) => ['SET', store.keys.meta(id), meta] as const));
  await store.index.put(ids.map((id, i) => ({ ...entry(id, 1000 + (i % 2)), jobType: 'wide' })));
  const page = await manager.listJobs({ jobType: 'wide' });
  expect(page.jobs.length).toBeLessThan(12);
  expect(page.nextCursor).not.toBeNull();
  expect((await listed({ jobType: 'wide' }, 100)).toSorted()).toEqual(ids.toSorted());
});

test("the cursor of an incomplete scan does not reveal another user's job id, and the next page continues from it", async () => {
  const fill = "for i = 1, 110000 do redis.call('ZADD', KEYS[1], ARGV[2], redis.sha1hex(ARGV[1] .. i)) end";
  await port.command('EVAL', fill, 1, store.keys.index('status', 'completed'), 'bobs-', 5000);
  await port.command('EVAL', fill, 1, store.keys.index('user', 'eve'), 'eves-', 7000);
  await port.command('EVAL', fill, 1, store.keys.index('user', 'eve'), 'more-', 7000);
  await port.command('SET', store.keys.meta('eves'), '{"task_name": "x", "user_id": "eve", "status": "completed"}');
  await store.index.put([{ ...entry('eves', 4000), userId: 'eve' }]);
  const page = await manager.listJobs({ userId: 'eve', status: 'completed' });
  expect(page.jobs).toEqual([]);
  // The cursor has only as many of the id's 40 characters as it needs to differ from the next id.
  expect(page.nextCursor).toMatch(/^5000_[\da-f]{1,15}$/u);
  expect(await listed({ userId: 'eve', status: 'completed' }, 100)).toEqual(['eves']);
});

test('jobs can be listed by task name, including jobs of format 1', async () => {
  const ids = ['by-us', 'by-older'];
  for (const id of ids) await port.command('SET', store.keys.meta(id), '{"task_name": "reports.new"}');
  await store.index.put(ids.map((id) => ({ ...entry(id, 1000), taskName: 'reports.new' })));
  await port.command('ZREM', store.keys.index('task', 'reports.new'), 'by-older');
  expect(await listed({ taskName: 'reports.new' }, 1)).toEqual(['by-us']);
  await manager.close();
  await port.command('DEL', store.keys.index('has-tasks'));
  await manager.start();
  await until('the other to be found', async () => (await listed({ taskName: 'reports.new' }, 1)).length === 2);
  expect(await listed({ taskName: 'reports.new', jobType: 'none' }, 1)).toEqual([]);
});

test('a job that 1.4.6 indexed without its user, who is a UUID, is listed for that user', async () => {
  const userId = '12345678-1234-5678-1234-567812345678';
  const user = { __type__: 'uuid', __value__: { hex: userId.replaceAll('-', '') } };
  await port.command('SET', store.keys.meta('by-uuid'), JSON.stringify({ user_id: null, metadata: { user_id: user } }));
  await store.index.put([{ ...entry('by-uuid', 1000), userId: null }]);
  expect(await listed({ userId }, 1)).toEqual([]);
  await manager.close();
  await port.command('SET', store.keys.index('has-tasks'), '1', 'EX', 86_400);
  await manager.start();
  await until('the job to be listed', async () => (await listed({ userId }, 1)).includes('by-uuid'));
});
