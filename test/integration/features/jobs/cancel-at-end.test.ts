/** Of a cancel and the mark of a run's end, the first write decides, and the cancel's answer is true. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { END, SET_RUN_FIELDS } from '../../../../src/features/jobs/store/access/transition-scripts.ts';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, chain, JobManager } from '../../../../src/index.ts';
import { lateCancelNotice } from '../../../../src/manager/job.ts';
import { TaskCounters } from '../../../../src/worker/metrics/task-counters.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { calls, Proxy, type Held, type Matcher } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const redis = useRedis();
const ran: string[] = [];
const log: string[] = [];
const observer = new TaskCounters();
let proxy: Proxy;
let app: Celeriac;
let manager: JobManager;

beforeAll(async () => {
  const url = redis.freshDb();
  proxy = await Proxy.start(url);
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  manager = autoClose(new JobManager(app));
  for (const script of [SET_RUN_FIELDS, END]) await app.broker.command('SCRIPT', 'LOAD', script.lua);
  const served = new Celeriac('shop', { brokerUrl: url, resultBackend: proxy.url });
  served.configure({ logger: keepingLogger(log) });
  const options = {
    job: true,
    onSuccess: () => void ran.push('onSuccess'),
    onFailure: () => void ran.push('onFailure'),
  };
  served.task('returns', options, () => 1);
  served.task('ignores', { ...options, ignoreResult: true }, () => 1);
  served.task('throws', options, () => Promise.reject(new Error('no')));
  served.task('next', () => void ran.push('next'));
  served.task('pauses', { bind: true, job: true }, async (task) => {
    await (await manager.parts()).store.cancel('pausing');
    await task.pausePoint();
  });
  served.task('unstorable', () => ({ toJSON: () => JSON.parse('{') as unknown }));
  await testWorker(served, { observer }).start();
});

const field = (id: string, name: string) => app.broker.command('HGET', keys.record(id), name);
const isIdle = () => until('the ack', async () => (await app.broker.command('EXISTS', 'unacked', 'celery')) === 0);
const marks =
  (id: string): Matcher =>
  (command) =>
    (calls(SET_RUN_FIELDS)(command) || calls(END)(command)) && command.includes(keys.record(id));

/** Returns the statuses that the metrics have counted for a task since its counters were deleted. */
async function counted(task: string): Promise<[string, number][]> {
  const counts = () => [...(observer.tasks.get(task)?.ended ?? [])].filter(([, count]) => count > 0);
  await until('the count', () => counts().length > 0);
  return counts();
}

async function send(taskId: string, task: string, isChained: boolean): Promise<void> {
  ran.length = 0;
  const next = app.signature('next', { taskId: `after-${taskId}`, immutable: true });
  await (isChained ? chain(app.signature(task, { taskId }), next).applyAsync() : app.sendTask(task, { taskId }));
}

describe.each([
  ['returns', false, 'completed'],
  ['returns', true, 'completed'],
  ['ignores', false, 'completed'],
  ['ignores', true, 'completed'],
  ['throws', false, 'failed'],
  ['throws', true, 'failed'],
])('a job that %s (in a chain: %s)', (task, isChained, status) => {
  async function heldAtMark(instant: 'command' | 'reply'): Promise<[string, Held]> {
    const id = randomUUID();
    const holding = proxy.hold(instant, marks(id));
    await send(id, task, isChained);
    return [id, await holding];
  }

  test.each(['pass', 'cut'] as const)(
    'ends as cancelled after a cancel that precedes its mark (%s)',
    async (action) => {
      const [id, held] = await heldAtMark('command');
      expect((await manager.cancelJob(id)).status).toBe('cancelled');
      observer.tasks.delete(task);
      held[action]();
      await isIdle();
      expect(await counted(task)).toEqual([['REVOKED', 1]]);
      expect(await manager.getJob(id)).toMatchObject({ status: 'cancelled', state: 'REVOKED' });
      expect([await field(id, 'ended_as'), ran]).toEqual(['cancelled', []]);
      if (isChained) await expect(app.asyncResult(`after-${id}`).get()).rejects.toThrow('terminated');
      expect(log.filter((line) => line.includes(id) && /succeeded|raised/u.test(line))).toEqual([]);
    },
  );

  test(`is ${status} for a cancel that follows its mark`, async () => {
    const [id, held] = await heldAtMark('reply');
    const cancelling = manager.cancelJob(id);
    await manager.getJob(id);
    held.pass();
    expect((await cancelling).status).toBe(status);
    await isIdle();
    expect(await field(id, 'ended_as')).toBe(status);
    if (isChained && status === 'completed') await until('the next task', () => ran.includes('next'));
  });
});

test('a cancel changes nothing, and says so, while the outcome of a run that has ended is overdue', async () => {
  const holding = proxy.hold('reply', marks('overdue'));
  await send('overdue', 'returns', true);
  const held = await holding;
  const job = await manager.cancelJob('overdue');
  expect(job.status).toBe('running');
  expect(lateCancelNotice(job)).toContain('the cancel changed nothing. Its outcome is not stored yet');
  held.pass();
  expect(await app.asyncResult('overdue').get()).toBe(1);
  await isIdle();
});

test.each([
  ['pausing', 'pauses', 'REVOKED'],
  ['plain', 'unstorable', 'FAILURE'],
])('the metrics count the stored state of a %s run that ends otherwise than its handler', async (id, task, state) => {
  await send(id, task, false);
  expect(await counted(task)).toEqual([[state, 1]]);
  expect(await app.asyncResult(id).state()).toBe(state);
});

test('a job whose outcome Redis has refused can be cancelled', async () => {
  await app.broker.command('RPUSH', 'celery-task-meta-refused', 'of another program');
  await send('refused', 'returns', false);
  // A message that a blocking pop has just taken is in neither of the keys that `isIdle` checks.
  await until('the mark', async () => (await field('refused', 'outcome')) !== null);
  await isIdle();
  expect((await manager.cancelJob('refused')).status).toBe('cancelled');
});
