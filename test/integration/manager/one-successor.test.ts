/** A failed job is resumed or restarted, but not both. */
import { beforeAll, expect, test } from '@jest/globals';
import { RESTART, RESUME } from '../../../src/features/jobs/store/access/action-scripts.ts';
import { STANDARD_KEYS as keys } from '../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const redis = useRedis();
/** The number of failures that each order has yet to have. */
const failures = new Map<string, number>();
const shipped: string[] = [];
let proxy: Proxy;
let jobs: JobManager;
let slow: JobManager;

function appAt(url: string): Celeriac {
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger() });
  app.task('order', { bind: true, job: true }, async (task, name: string) => {
    await task.step('charge', () => 1);
    const left = failures.get(name) ?? 0;
    failures.set(name, left - 1);
    if (left > 0) throw new Error('no address');
    await task.waitFor('go');
    shipped.push(name);
  });
  return app;
}

beforeAll(async () => {
  const url = redis.freshDb();
  proxy = await Proxy.start(url);
  jobs = autoClose(new JobManager(appAt(url)));
  slow = autoClose(new JobManager(appAt(proxy.url)));
  await testWorker(appAt(url)).start();
});

const ends = (id: string) =>
  until(`the end of ${id}`, async () => (await jobs.app.broker.command('HEXISTS', keys.record(id), 'ended')) === 1);

async function failed(id: string, times = 1): Promise<string> {
  failures.set(id, times);
  await ends(await jobs.createJob('order', { jobId: id, args: [id] }));
  return id;
}

test.each([
  ['resumeJob', 'restartJob', RESTART, 'continued as'],
  ['restartJob', 'resumeJob', RESUME, 'was restarted as'],
] as const)('after %s, %s is refused, even if it has read the job before', async (first, second, script, words) => {
  const id = await failed(first);
  const holding = proxy.hold('command', calls(script));
  const late = slow[second](id);
  const held = await holding;
  const next = await jobs[first](id);
  held.pass();
  await expect(late).rejects.toThrow(`${words} ${next}`);
  expect(await jobs[first](id)).toBe(next);
  await jobs.sendToJob(next, 'go');
  await ends(next);
  await expect(jobs[second](id)).rejects.toMatchObject({ name: 'JobConflictError', status: 'failed' });
  expect(shipped.filter((name) => name === id)).toHaveLength(1);
});

test('a job whose resume has failed too has one restart under both ids, and no further resume', async () => {
  const id = await failed('twice', 2);
  const resumed = await jobs.resumeJob(id);
  await ends(resumed);
  const next = await jobs.restartJob(id);
  for (const each of [id, resumed]) {
    expect([await jobs.restartJob(each), (await jobs.getJob(each)).restartedAs]).toEqual([next, next]);
    await expect(jobs.resumeJob(each)).rejects.toThrow(`was restarted as ${next}`);
  }
});

test('a job whose resume was cancelled can be restarted', async () => {
  const id = await failed('cancelled');
  const resumed = await jobs.resumeJob(id);
  await jobs.cancelJob(id);
  await ends(resumed);
  expect((await jobs.getJob(await jobs.restartJob(id))).originalJobId).toBe(id);
});

test('a resume from Python of a restarted job gets the outcome of the restart', async () => {
  const id = await failed('python');
  const next = await jobs.restartJob(id);
  await jobs.sendToJob(next, 'go');
  await ends(next);
  const resume = { kwargs: { resume_from_checkpoint: null }, headers: { metadata: { resumed_from: id } } };
  await (await jobs.app.sendTask('order', { args: [id], ...resume })).get({ timeout: 20 });
  expect(shipped.filter((name) => name === id)).toHaveLength(1);
});

test.each(['first', 'second'])(
  'a job and its failed restart are restarted once, if the %s one is asked first',
  async (which) => {
    const id = await failed(`both-${which}`, 2);
    const next = await jobs.restartJob(id);
    await ends(next);
    const { store } = await jobs.parts();
    const meta = { ...(await store.readOne(next)).meta, created_at: new Date(Date.now() - 60_000).toISOString() };
    await store.redis.command('SET', keys.meta(next), JSON.stringify(meta), 'KEEPTTL');
    const [early, late] = which === 'first' ? [id, next] : [next, id];
    const holding = proxy.hold('command', calls(RESTART));
    const overtaken = slow.restartAndReport(late);
    const held = await holding;
    const last = await jobs.restartJob(early);
    held.pass();
    expect(await overtaken).toEqual({ id: last, isRepeated: true });
    expect([await jobs.restartJob(id), await jobs.restartJob(next)]).toEqual([last, last]);
  },
);
