/** No state outlasts its cause: failures that have been dealt with, and jobs in lists and exports. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, jest, test } from '@jest/globals';
import { Celeriac, chain, chord, JobManager } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate, type Gate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';
import { runCommand } from '../cli/run-command.ts';

const module = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'left-behind.mjs');
const server = useRedis();
let broker: string;
let app: Celeriac;
let jobs: JobManager;

function clientOf(url: string): { app: Celeriac; jobs: JobManager } {
  const client = autoClose(new Celeriac('left', { brokerUrl: url, resultBackend: url }));
  return { app: client, jobs: autoClose(new JobManager(client)) };
}

beforeAll(async () => {
  broker = server.freshDb();
  ({ app, jobs } = clientOf(broker));
  await startWorker({ broker }, { app: module, settings: { result_extended: true } });
});

const runsOf = ({ path }: Gate): number => (existsSync(`${path}.runs`) ? readFileSync(`${path}.runs`).length : 0);
const failures = async (id: string): Promise<number> => (await app.history.list({ state: 'FAILURE', ids: [id] })).total;
const fails = (id: string): Promise<void> => until(`${id} to fail`, async () => (await failures(id)) === 1);
const reaches = (id: string, status: string, manager = jobs): Promise<void> =>
  until(`job ${id} to be ${status}`, async () => (await manager.findJob(id))?.status === status);

test.each([
  ['resumeJob', 'resumed'],
  ['restartJob', 'restarted'],
] as const)(
  'after %s, only the latest failure of a job is listed, and none after its success',
  async (action, reason) => {
    const gate = closedGate();
    const first = await jobs.createJob('left.fails-job', { args: [gate.path, ''] });
    await Promise.all([fails(first), reaches(first, 'failed')]);
    const second = await jobs[action](first);
    await Promise.all([fails(second), reaches(second, 'failed')]);
    expect(await failures(first)).toBe(0);
    gate.open();
    await reaches(await jobs[action](second), 'completed');
    expect(await app.history.failureGroups({ name: 'left.fails-job' })).toEqual([]);
    expect(await app.history.get(second)).toMatchObject({
      state: 'RESUMED',
      reason,
      traceback: expect.stringContaining('the gate is closed'),
    });
    expect((await jobs.getJob(second)).status).toBe('failed');
  },
);

test('a requeued dead letter whose success is not stored leaves the failures, and is not rerun', async () => {
  const gate = closedGate();
  const first = app.signature('left.dead-letter', { args: [gate.path], taskId: 'letter' });
  const last = await chain(first, app.signature('tasks.echo')).applyAsync();
  await until('the dead letter', async () => (await app.deadLetters.get('letter')) !== null);
  gate.open();
  const requeued = await Promise.all([app.deadLetters.requeue(['letter']), app.deadLetters.requeue('all')]);
  expect(requeued.flat()).toHaveLength(1);
  expect(await last.get({ timeout: 30 })).toBe('done');
  expect([await failures('letter'), await app.asyncResult('letter').state()]).toEqual([0, 'PENDING']);
  await expect(app.history.rerun('letter')).rejects.toThrow('no failure of it is stored');
  expect(runsOf(gate)).toBe(2);
});

test.each([
  ['resumeJob', 'resumed', 'left.unknown'],
  ['restartJob', 'restarted', 'left.dead-job'],
] as const)('after %s, a requeue discards the dead letter of a job, and says why', async (action, verb, name) => {
  const gate = closedGate();
  const id = await jobs.createJob(name, { args: [gate.path] });
  await until('the dead letter', async () => (await app.deadLetters.get(id)) !== null);
  await reaches(id, 'failed');
  const letter = await app.deadLetters.get(id);
  gate.open();
  const next = await jobs[action](id);
  await reaches(next, name === 'left.unknown' ? 'failed' : 'completed');
  expect(await app.why(id)).toMatchObject({
    summary: expect.stringContaining(`was ${verb} as job ${next}`),
    advice: `Look at that task: celeriac why ${next}`,
  });
  expect(await runCommand(broker, 'dead-letter', 'requeue', id)).toEqual({
    code: 0,
    stdout: '0 messages requeued.\n',
    stderr: `Dead letter ${letter?.id} was discarded instead, because job ${id} was ${verb} as job ${next}.\n`,
  });
  expect(await app.deadLetters.get(id)).toBeNull();
  expect(await jobs.getJob(id)).toMatchObject({ status: 'failed', state: 'FAILURE' });
  await app.deadLetters.discard('all');
});

test('a job whose dead letter is requeued on a full Redis is pending, and then runs', async () => {
  const url = server.freshDb();
  const { app: client, jobs: manager } = clientOf(url);
  const gate = closedGate();
  const worker = await startWorker({ broker: url }, { app: module });
  const id = await manager.createJob('left.dead-job', { args: [gate.path] });
  await until('the dead letter', async () => (await client.deadLetters.get(id)) !== null);
  await worker.kill('SIGTERM');
  await worker.ended;
  const limit = (bytes: number) => client.broker.command('CONFIG', 'SET', 'maxmemory', bytes);
  await limit(1);
  expect(await client.deadLetters.requeue([id]).finally(() => limit(0))).toHaveLength(1);
  expect(await manager.getJob(id)).toMatchObject({ status: 'pending', state: 'PENDING' });
  gate.open();
  await startWorker({ broker: url }, { app: module });
  await reaches(id, 'completed', manager);
});

test('why says that a paused job was restarted', async () => {
  const id = await jobs.createJob('left.approval');
  await until('the job to wait', async () => (await jobs.getJob(id)).waiting != null);
  await jobs.pauseJob(id);
  await until('the job to stop', async () => (await app.asyncResult(id).state()) === 'PAUSED');
  const next = await jobs.restartJob(id);
  // The worker lists the job as reserved until Redis has confirmed its acknowledgment.
  await until('the worker to release it', async () => (await app.why(id)).place === 'ended');
  expect(await app.why(id)).toMatchObject({
    restartedAs: next,
    summary: `Task left.approval[${id}] was restarted as job ${next}.`,
  });
  await jobs.cancelJob(next);
});

test('why does not call a job scheduled that has its value, in a paused queue', async () => {
  await app.control.addConsumer('approvals', { reply: true, limit: 1, timeout: 10 });
  const id = await jobs.createJob('left.approval', { queue: 'approvals' });
  await until('the job to be parked', () => app.broker.command('EXISTS', 'celeriac:parked:approvals'));
  await app.control.pauseQueue('approvals');
  await jobs.sendToJob(id, 'approval', true);
  expect(await app.why(id)).toMatchObject({
    place: 'queued',
    summary: `Task left.approval[${id}] is in queue "approvals", and the queue is paused.`,
  });
});

test('the progress of an export ends with all jobs', async () => {
  const url = server.freshDb();
  for (let count = 0; count < 4; count += 1) await clientOf(url).jobs.createJob('left.approval');
  // The clock passes the interval of the progress only while the first job is written.
  const now = performance.now.bind(performance);
  const clock = jest.spyOn(performance, 'now').mockImplementation(() => {
    const write: unknown = Reflect.get(process.stdout, 'write');
    return now() + (jest.isMockFunction(write) && write.mock.calls.length > 0 ? 1000 : 0);
  });
  const { stderr } = await runCommand(url, 'jobs', 'export').finally(() => clock.mockRestore());
  expect(stderr).toMatch(/^1 of 4 jobs exported\n(?:.*\n)*4 of 4 jobs exported\n$/u);
});

test('a failed task that ignores its result and has reported progress is rerun once', async () => {
  const gate = closedGate();
  const result = await app.sendTask('left.ignores', { args: [gate.path] });
  await fails(result.id);
  expect(await result.state()).toBe('PROGRESS');
  gate.open();
  await until('the rerun to be accepted', async () => (await app.history.rerunAll([result.id])).sent.length === 1);
  await until('the second run', () => runsOf(gate) === 2);
  await expect(app.history.rerun(result.id)).rejects.toThrow('its state is PROGRESS');
});

test('such a task is not rerun while another call with its id runs', async () => {
  const [gate, held] = [closedGate(), closedGate()];
  const { id } = await app.sendTask('left.ignores', { args: [gate.path] });
  await fails(id);
  gate.open();
  await app.sendTask('left.ignores', { args: [gate.path, held.path], taskId: id });
  await until('the second run', () => runsOf(gate) === 2);
  await expect(app.history.rerun(id)).rejects.toThrow('its state is PROGRESS');
  held.open();
});

test('a job that has sent many tasks has its progress and its result in lists', async () => {
  const gate = closedGate();
  const id = await jobs.createJob('left.sends', { args: [1500, gate.path] });
  const listed = async () => (await jobs.listJobs({ taskName: 'left.sends' })).jobs;
  await until('the progress', async () => (await jobs.getJob(id)).progress !== null);
  expect(await listed()).toMatchObject([{ progress: { current: 1500 }, isResultOmitted: false }]);
  gate.open();
  await reaches(id, 'completed');
  expect(await listed()).toMatchObject([{ result: 'sent', isResultOmitted: false }]);
});

test('a chord and a parent end on the Redis to which their paused jobs were exported', async () => {
  const gate = closedGate();
  const parts = [
    app.signature('tasks.echo', { args: ['plain'], taskId: 'plain-part' }),
    ...['part-1', 'part-2'].map((taskId) => app.signature('left.job', { args: [gate.path], taskId })),
  ];
  const body = await chord(parts, app.signature('tasks.echo')).applyAsync();
  const parent = await jobs.createJob('left.parent', { args: ['children'] });
  await until('the parent to wait', async () => (await jobs.getJob(parent)).waiting != null);
  const child = (await jobs.getJob(parent)).waiting?.steps[0]?.taskId ?? '';
  const ids = ['part-1', 'part-2', parent];
  for (const id of ids) {
    await reaches(id, 'running');
    await jobs.pauseJob(id);
    await until(`${id} to stop`, async () => (await app.asyncResult(id).state()) === 'PAUSED');
  }
  await app.control.addConsumer('children');
  await app.asyncResult(child).get({ timeout: 30 });
  await until('the part to be counted', async () => (await app.why(body.id)).summary.includes('1 of 3 parts'));

  const url = server.freshDb();
  const target = clientOf(url);
  const archive = await target.jobs.archive();
  for await (const line of (await jobs.archive()).lines())
    expect([await archive.add(line), await archive.add(line)]).toEqual([true, false]);
  gate.open();
  await startWorker({ broker: url }, { app: module });
  for (const id of ids) await target.jobs.resumeJob(id);
  expect(await target.app.asyncResult(body.id).get({ timeout: 30 })).toEqual(['plain', 'done', 'done']);
  expect(await target.app.asyncResult(parent).get({ timeout: 30 })).toBe('from the child');
});

test('a task that is not due counts as scheduled in a paused queue, and survives a purge', async () => {
  await app.control.addConsumer('mail', { reply: true, limit: 1, timeout: 10 });
  await app.control.pauseQueue('mail');
  const send = (options = {}) => app.sendTask('tasks.echo', { args: [1], queue: 'mail', ...options });
  const later = await send({ countdown: 86_400 });
  await Promise.all(Array.from({ length: 600 }, () => send()));
  const urgent = await send({ countdown: 86_400, priority: 9 });
  await send({ eta: new Date(0) });
  const counts = async () => (await app.control.listQueues()).find(({ name }) => name === 'mail');
  const listed = async (state: 'scheduled' | 'due') => (await app.control.listWaiting({ queue: 'mail', state })).tasks;
  expect(await counts()).toMatchObject({ queued: 601, scheduled: 2 });
  expect((await listed('scheduled')).map(({ id }) => id)).toEqual([later.id, urgent.id]);
  expect(await app.why(later.id)).toMatchObject({ place: 'scheduled', waitsFor: { kind: 'time' } });

  expect(await app.control.purge({ queues: ['mail'] })).toBe(601);
  expect([await counts(), await listed('due')]).toMatchObject([{ queued: 0, scheduled: 2, oldest: null }, []]);
  await app.control.resumeQueue('mail');
  await until(
    'both to be parked',
    async () => (await listed('scheduled')).filter(({ canStart }) => canStart).length === 2,
  );
});

test('a purge cancels the jobs that have not begun, and fails the others so that they can be resumed', async () => {
  const url = server.freshDb();
  const { app: client, jobs: manager } = clientOf(url);
  const gate = closedGate();
  const create = (): Promise<string> => manager.createJob('left.job', { args: [gate.path] });
  const worker = await startWorker({ broker: url }, { app: module });
  const [begun, paused, copied] = [await create(), await create(), await create()];
  await until('the jobs to begin', () => gate.hasBegun() && readFileSync(`${gate.path}.begun`).length === 3);
  for (const id of [paused, copied]) {
    await manager.pauseJob(id);
    await reaches(id, 'paused', manager);
  }
  await until('their acknowledgments', async () => (await client.broker.command('HLEN', 'unacked')) === 1);
  await worker.kill('SIGQUIT');
  await worker.ended;
  const [successor, queued, held] = [await manager.resumeJob(paused), await create(), await create()];
  await manager.pauseJob(held);
  await client.sendTask('left.job', { args: [gate.path], taskId: copied });

  expect(await client.control.purge()).toBe(5);
  const statuses = [begun, successor, queued, held, copied].map(async (id) => (await manager.getJob(id)).status);
  expect(await Promise.all(statuses)).toEqual(['failed', 'failed', 'cancelled', 'cancelled', 'paused']);
  expect(await client.why(queued)).toMatchObject({ taskState: 'REVOKED', reason: 'purged' });
  await expect(manager.pauseJob(queued)).rejects.toThrow('is cancelled');
  gate.open();
  await startWorker({ broker: url }, { app: module });
  for (const id of [begun, successor, copied]) await reaches(await manager.resumeJob(id), 'completed', manager);
  expect(readFileSync(`${gate.path}.begun`)).toHaveLength(3);
});

test('a purge finds a job without a mark behind more messages than it would read', async () => {
  const { app: client, jobs: manager } = clientOf(server.freshDb());
  const { id } = await client.task('left.unmarked', { job: true }, () => 0).delay();
  const large = 'x'.repeat(1_000_000);
  for (let count = 0; count < 16; count += 1) await client.sendTask('tasks.echo', { args: [large] });
  expect(await client.control.purge()).toBe(17);
  expect((await manager.getJob(id)).status).toBe('cancelled');
});
