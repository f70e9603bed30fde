/** What the history, monitors, `why` and the conditions say about suspended jobs, and what it costs a manager to know. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import type { Worker } from '../../../src/app/worker.ts';
import { Celeriac, chain, Ignore } from '../../../src/index.ts';
import { THRESHOLDS } from '../../../src/operations/health/thresholds.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
const JOB = { bind: true, job: true } as const;
let api: JobApi;
let app: Celeriac;
let sent: (readonly string[])[];

beforeEach(async () => {
  const proxy = await Proxy.start(server.freshDb());
  const commands: typeof sent = (sent = []);
  proxy.fail((command) => commands.push(command) < 0);
  api = await startJobApi(proxy.url);
  app = autoClose(new Celeriac('worker', { brokerUrl: proxy.url, resultBackend: proxy.url }));
  app.configure({ logger: keepingLogger([]) });
  await until('the recording', async () => (await api.app.history.past()).coverage?.isRecording === true);
});

async function work(): Promise<Worker> {
  const worker = testWorker(app, { concurrency: 50 });
  await worker.start();
  await app.control.enableEvents({ reply: true, limit: 1, timeout: 30 });
  return worker;
}

const recorded = async (id: string) => (await api.app.history.past()).task(id);
const statesOf = async (id: string) => (await recorded(id))?.steps.map(({ state }) => state);
const reaches = (id: string, state: string) =>
  until(`${id} to be ${state}`, async () => (await recorded(id))?.state === state);
const suspension = (id: string) => until('the suspension', async () => (await recorded(id))?.reason === 'suspended');
const approval = () => app.task('approval', JOB, (task) => task.waitFor('approval'));

/** Waits until the manager has looked at the suspended tasks so many more times. */
function checks(count: number): Promise<void> {
  const done = () => sent.filter(([name, key]) => name?.toUpperCase() === 'ZMSCORE' && key === 'unacked_index').length;
  const wanted = done() + count;
  return until('the checks', () => done() >= wanted);
}

test('a job gains no entry while it waits, and monitors see one arrival and one start', async () => {
  const types: string[] = [];
  const receiver = app.events.receiver({ '*': ({ type }) => void types.push(type) }, { routingKey: 'task.#' });
  onCleanup(() => receiver.stop());
  await receiver.start();
  const job = approval();
  await work();
  const { id } = await job.applyAsync();
  await suspension(id);
  await checks(3);
  // A request by id asks all sources.
  expect(await api.app.history.get(id)).toMatchObject({ state: 'STARTED', reason: 'suspended' });
  expect(await statesOf(id)).toEqual(['RECEIVED', 'STARTED']);

  await api.manager.sendToJob(id, 'approval', true);
  await reaches(id, 'SUCCESS');
  expect(await statesOf(id)).toEqual(['RECEIVED', 'STARTED', 'STARTED', 'SUCCESS']);
  await until('the last event', () => types.includes('task-succeeded'));
  expect(types).toEqual(['task-received', 'task-started', 'celeriac-suspended', 'celeriac-woken', 'task-succeeded']);
});

test('a suspension whose event was missed is found, and is no further run', async () => {
  const job = app.task('job', JOB, async (task) => {
    await app.control.disableEvents({ reply: true, limit: 1, timeout: 30 });
    return task.waitFor('approval');
  });
  await work();
  const { id } = await job.applyAsync();
  await suspension(id);
  await checks(2);
  expect(await statesOf(id)).toEqual(['RECEIVED', 'STARTED']);
});

test('a manager neither searches for waiting jobs nor reads them all, and still notices what happens to them', async () => {
  const job = approval();
  const worker = await work();
  const ids = await Promise.all(Array.from({ length: 150 }, async () => (await job.applyAsync()).id));
  for (const id of ids) await suspension(id);
  await checks(2);
  const from = sent.length;
  await checks(2);
  const idle = sent.slice(from);
  expect(idle.filter((command) => command.includes('unacked') && command.includes('1000'))).toEqual([]);
  const jobsRead = idle.map((command) => command.filter((key) => key.startsWith('celeriac:job:')).length);
  expect(jobsRead).toContain(50);
  expect(Math.max(...jobsRead)).toBeLessThanOrEqual(100);

  const [paused = '', lost = '', deleted = '', cancelled = ''] = ids;
  await api.manager.pauseJob(paused);
  const { parked } = JSON.parse((await app.broker.command('HGET', `celeriac:job:${lost}`, 'waiting')) as string) as {
    parked: { field: string };
  };
  await app.broker.command('HDEL', 'unacked', parked.field);
  for (const key of ['unacked_index', 'celeriac:parked:celery']) await app.broker.command('ZREM', key, parked.field);
  // As a Python manager deletes a job.
  await app.broker.command('DEL', `job:meta:${deleted}`, `celery-task-meta-${deleted}`);
  await Promise.all([reaches(paused, 'PAUSED'), reaches(lost, 'UNKNOWN')]);
  expect((await recorded(lost))?.reason).toBe('message-gone');
  await until(
    'the index to drop it',
    async () => (await app.broker.command('ZSCORE', 'celeriac:jobs:all', deleted)) === null,
  );
  await worker.stop();
  await api.manager.cancelJob(cancelled);
  await reaches(cancelled, 'REVOKED');
});

test('a result that cannot be read costs no other task its check, and its parent fails', async () => {
  const odd = app.task('odd', { bind: true }, async (task) => {
    await task.updateState({ state: 'FAILURE', meta: { reason: 'no stock' } });
    throw new Ignore();
  });
  const pickled = app.task('pickled', { bind: true }, async (task) => {
    await app.broker.command('SET', `celery-task-meta-${task.request.id}`, Buffer.from([0x80, 4, 0x7d, 0x2e]));
    throw new Ignore();
  });
  const ignored = app.task('ignored', () => Promise.reject(new Ignore()));
  const parent = app.task('parent', JOB, (task) => task.call('child', odd.s()));
  await work();
  const [failed, refused, other] = await Promise.all([odd.applyAsync(), pickled.applyAsync(), ignored.applyAsync()]);
  await reaches(other.id, 'IGNORED');
  await reaches(failed.id, 'FAILURE');
  expect((await api.app.why(failed.id)).summary).toContain("Exception({'reason': 'no stock'})");
  expect((await api.app.why(refused.id)).place).toBe('ended');
  expect(await api.app.history.get(failed.id)).toMatchObject({ state: 'FAILURE' });
  await app.broker.command('SET', `celery-task-meta-${failed.id}`, 'damaged');
  expect(await api.app.history.get(failed.id)).toMatchObject({ state: 'FAILURE' });
  await expect((await parent.applyAsync()).get({ timeout: 60 })).rejects.toThrow('no stock');
  expect(api.lines.filter((line) => line.includes('Cannot check'))).toEqual([]);
});

test('a job that cannot be ended keeps no other job from ending', async () => {
  const { store, backend } = await api.manager.parts();
  const end = store.transitions.end.bind(store.transitions);
  jest
    .spyOn(store.transitions, 'end')
    .mockImplementation((id, ...rest) => (id === odd ? Promise.reject(new TypeError('odd')) : end(id, ...rest)));
  const other = await api.manager.createJob('python.task');
  const odd = await api.manager.createJob('python.task');
  for (const taskId of [odd, other]) await backend.store({ taskId, state: 'SUCCESS', result: 1, traceback: null });
  await until('the other job to end', async () => (await store.readOne(other)).record?.hasEnded === true);
  await until('the error', () => api.lines.some((line) => line.includes(`job ${odd} has ended, but`)));
});

test('why and the conditions name a child that has ended without an outcome, but not one that has replaced itself', async () => {
  const thresholds: { resultMs: number } = THRESHOLDS;
  jest.replaceProperty(thresholds, 'resultMs', 0);
  onCleanup(() => void jest.restoreAllMocks());
  const later = app.task('later', { queue: 'unconsumed' }, () => 1);
  app.task('ignores', { trackStarted: true }, () => Promise.reject(new Ignore()));
  app.task('job-ignores', JOB, () => Promise.reject(new Ignore()));
  app.task('replaces', { bind: true }, (task) => task.replace(chain(later.si(), later.si())));
  const parent = app.task('parent', JOB, (task, name: string) => task.call('child', app.signature(name)));
  await work();
  const names = ['ignores', 'job-ignores', 'replaces'];
  const parents = await Promise.all(names.map(async (name) => (await parent.delay(name)).id));
  await until('the children to end', async () => {
    const tasks = [...(await api.app.history.past()).tasks()];
    return tasks.filter(({ state }) => state === 'IGNORED' || state === 'REJECTED').length === names.length;
  });

  const answers = await Promise.all(parents.map((id) => api.app.why(id)));
  expect(answers.map(({ summary }) => summary.includes('has stored no result'))).toEqual([true, true, false]);
  expect(answers[0]?.advice).toContain('instead of ending with Ignore');
  const subjects = async (): Promise<string[]> => {
    const { warnings } = (await api.ask(keyOf('root'), 'GET', '/cluster/warnings')).body;
    return (warnings as { kind: string; subject: string }[])
      .flatMap(({ kind, subject }) => (kind === 'unstored-result' ? subject : []))
      .sort();
  };
  expect(await subjects()).toEqual(['ignores', 'job-ignores']);
});
