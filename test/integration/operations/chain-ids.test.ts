/** The id of a chain's last task leads to the task that holds the chain up, in `why` and in refused actions on jobs. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac, chain, chord, type Blocker, type JobManager } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';
import { runCommand } from '../cli/run-command.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const server = useRedis();
let url: string;
let api: JobApi;
let app: Celeriac;
let jobs: JobManager;

beforeAll(async () => {
  url = server.freshDb();
  api = await startJobApi(url);
  ({ app, manager: jobs } = api);
  const module = join(root, 'test', 'fixtures', 'apps', 'left-behind.mjs');
  await startWorker({ broker: url }, { app: module, settings: { result_extended: true } });
});

/** Returns a chain of the task and two more. */
function chainOf(name: string, args: unknown[], options = {}) {
  const [first, last] = [randomUUID(), randomUUID()];
  const steps = [
    app.signature(name, { args, taskId: first, ...options }),
    app.signature('tasks.echo'),
    app.signature('tasks.echo', { taskId: last }),
  ];
  return { first, last, canvas: chain(steps) };
}

const reaches = (id: string, status: string): Promise<void> =>
  until(`job ${id} to be ${status}`, async () => (await jobs.findJob(id))?.status === status);

async function whyOnceBlocked(id: string, { taskId, place }: Pick<Blocker, 'taskId' | 'place'>) {
  await until(`${taskId} to be ${place}`, async () => {
    const { blockedBy } = await app.why(id);
    return blockedBy?.taskId === taskId && blockedBy.place === place;
  });
  return app.why(id);
}

test('the last id names the first job while it runs, is paused, and continues under other ids', async () => {
  const gate = closedGate();
  const { first, last, canvas } = chainOf('left.job', [gate.path]);
  const result = await canvas.applyAsync();
  await until('the job to begin', () => gate.hasBegun());
  const held = `It has not been sent, and is held up by job left.job[${first}]`;
  let refusal: unknown;
  // The job is known to run only if its worker replies within a second.
  await until('a reply in time', async () => {
    refusal = await jobs.pauseJob(last).catch((error: unknown) => error);
    return String(refusal).includes('which is running');
  });
  expect(refusal).toMatchObject({
    name: 'JobNotFoundError',
    blockedBy: first,
    message: `there is no job "${last}". ${held}, which is running. Use the id of that job: \`celeriac jobs pause ${first}\``,
  });
  expect(await jobs.getJob(first)).toMatchObject({ status: 'running', isPauseRequested: false });

  await jobs.pauseJob(first);
  await reaches(first, 'paused');
  expect(await app.why(last)).toMatchObject({
    place: 'scheduled',
    blockedBy: { taskId: first, taskName: 'left.job', place: 'paused', state: 'PAUSED', isJob: true },
    summary: `Task ${last} has not been sent yet: it is held up by job left.job[${first}], which is paused.`,
    advice: `Resume that job: celeriac jobs resume ${first}`,
  });
  expect((await app.history.workflow(last)).summary).toBe(`The workflow is held up by left.job[${first}] (PAUSED).`);

  const second = await jobs.resumeJob(first);
  await whyOnceBlocked(last, { taskId: second, place: 'running' });
  await jobs.pauseJob(second);
  await whyOnceBlocked(last, { taskId: second, place: 'paused' });
  gate.open();
  await jobs.resumeJob(second);
  expect(await result.get({ timeout: 30 })).toBe('done');
  expect(await app.why(last)).not.toHaveProperty('blockedBy');
});

test('the commands and the API name a paused job, but not to a user who sees only their own jobs', async () => {
  const { first, last, canvas } = chainOf('left.job', [closedGate().path]);
  await canvas.applyAsync();
  await reaches(first, 'running');
  await jobs.pauseJob(first);
  await reaches(first, 'paused');
  const main = [join(root, 'dist/cli/main.js'), '-b', url, '--result-backend', url];
  for (const verb of ['resume', 'show'])
    await expect(promisify(execFile)(process.execPath, [...main, 'jobs', verb, last])).rejects.toMatchObject({
      stderr: expect.stringContaining(`celeriac jobs ${verb} ${first}`),
    });
  expect((await api.ask(keyOf('vera'), 'GET', `/tasks/${last}/why`)).body).toMatchObject({
    blocked_by: { task_id: first, task_name: 'left.job', place: 'paused', state: 'PAUSED', is_job: true },
  });
  expect((await api.ask(keyOf('root'), 'POST', `/jobs/${last}/cancel`)).body).toMatchObject({
    status: 404,
    blocked_by: first,
    detail: expect.stringMatching(/which is paused\. Use the id of that job$/u),
  });
  expect((await api.ask(keyOf('root'), 'GET', `/jobs/${last}`)).body).toMatchObject({ status: 404, blocked_by: first });
  for (const refused of [
    await api.ask(keyOf('alice'), 'POST', `/jobs/${last}/cancel`),
    await api.ask(keyOf('alice'), 'GET', `/jobs/${last}`),
  ])
    expect([refused.status, refused.text.includes(first)]).toEqual([404, false]);

  await jobs.cancelJob(first);
  expect((await whyOnceBlocked(last, { taskId: first, place: 'ended' })).summary).toContain('which was cancelled');
});

test('the last id names the task whose failure it has inherited, and that task has its own', async () => {
  const gate = closedGate();
  const { first, last, canvas } = chainOf('left.fails', [gate.path]);
  await canvas.applyAsync();
  expect(await whyOnceBlocked(last, { taskId: first, place: 'ended' })).toMatchObject({
    place: 'ended',
    taskState: 'FAILURE',
    blockedBy: { state: 'FAILURE', isJob: false },
    summary: expect.stringContaining(
      `has not run, and has the state FAILURE only because of task left.fails[${first}]`,
    ),
    advice: `Run that task again: celeriac tasks rerun ${first}`,
  });
  expect(await app.why(first)).not.toHaveProperty('blockedBy');
  await expect(jobs.pauseJob(last)).rejects.toThrow(`Run that task again: \`celeriac tasks rerun ${first}\``);
  expect((await api.ask(keyOf('root'), 'POST', `/jobs/${last}/pause`)).body).toMatchObject({
    status: 409,
    blocked_by: first,
  });
  const foreign = await api.ask(keyOf('alice'), 'POST', `/jobs/${last}/pause`);
  expect([foreign.status, foreign.text.includes(first)]).toEqual([403, false]);
  gate.open();
  await app.history.rerun(first);
  expect(await app.asyncResult(last).get({ timeout: 30 })).toBe('done');
});

test('the last id names a failed job whose message is compressed, and is not resumed without its argument', async () => {
  const { first, last, canvas } = chainOf('left.fails-job', [closedGate().path, 'x'.repeat(5000)]);
  await canvas.applyAsync();
  const { advice } = await whyOnceBlocked(last, { taskId: first, place: 'ended' });
  expect(advice).toBe(`Resume that job, which continues its chain: celeriac jobs resume ${first}`);
  await until('the failure to be inherited', async () => (await app.asyncResult(last).state()) === 'FAILURE');
  for (const action of ['pauseJob', 'resumeJob', 'restartJob'] as const)
    await expect(jobs[action](last)).rejects.toMatchObject({
      name: 'JobConflictError',
      message: expect.stringContaining(
        `which has failed. To go on, resume that job: \`celeriac jobs resume ${first}\``,
      ),
    });
});

test('without extended results, each command names the failed job, and its restart ends the advice to resume it', async () => {
  const module = join(root, 'test', 'fixtures', 'apps', 'left-behind.mjs');
  await startWorker({ broker: url }, { app: module, args: ['-Q', 'plain', '-n', 'plain@h'] });
  const gate = closedGate();
  const { first, last, canvas } = chainOf('left.fails-job', [gate.path, ''], { queue: 'plain' });
  await canvas.applyAsync();
  await until('the failure to be inherited', async () => (await app.asyncResult(last).state()) === 'FAILURE');
  await whyOnceBlocked(last, { taskId: first, place: 'ended' });
  const held = `is held up by job left.fails-job[${first}], which has failed. To go on, resume that job`;
  for (const command of ['tasks rerun', 'jobs show', 'jobs cancel'])
    expect((await runCommand(url, ...command.split(' '), last)).stderr).toContain(
      `${held}: \`celeriac jobs resume ${first}\``,
    );
  expect((await api.ask(keyOf('root'), 'POST', `/jobs/${last}/cancel`)).body['warnings']).toContain(
    `It has not been sent, and ${held}`,
  );

  gate.open();
  const next = await jobs.restartJob(first);
  expect(await app.why(last)).toMatchObject({
    blockedBy: { taskId: first, restartedAs: next },
    summary: expect.stringContaining(`(restarted as job ${next}, without its workflow), which has failed`),
    advice: `Send the rest of the workflow as new tasks once the new job has succeeded: celeriac why ${next}`,
  });
  expect(await app.why(first)).toMatchObject({
    summary: expect.stringContaining(`, and was restarted as job ${next}.`),
    advice: `Look at that task: celeriac why ${next}`,
  });
  await expect(jobs.resumeJob(last)).rejects.toThrow(`Look at the new job: \`celeriac why ${next}\``);
  await expect(app.history.rerun(first)).rejects.toThrow(`has been restarted as ${next}`);
});

test("a chord's body names the paused job inside a part, rather than a part that runs", async () => {
  const gate = closedGate();
  const { first, canvas } = chainOf('left.job', [gate.path]);
  const running = app.signature('tasks.gated', { args: [gate.path] });
  const body = await chord([running, canvas], app.signature('tasks.echo')).applyAsync();
  await reaches(first, 'running');
  await jobs.pauseJob(first);
  expect(await whyOnceBlocked(body.id, { taskId: first, place: 'paused' })).toMatchObject({
    waitsFor: { kind: 'chord', size: 2 },
    advice: `Resume that job: celeriac jobs resume ${first}`,
  });
  gate.open();
});

test('a chain whose failed job was resumed is not shown as failed once it has succeeded', async () => {
  const gate = closedGate();
  const { first, last, canvas } = chainOf('left.fails-job', [gate.path, '']);
  const { parent: middle } = await canvas.applyAsync();
  await until('the failure to be inherited', async () => (await app.asyncResult(last).state()) === 'FAILURE');
  await reaches(first, 'failed');
  gate.open();
  // Each task sends the next one before it stores its own result.
  await reaches(await jobs.resumeJob(first), 'completed');
  for (const id of [middle?.id as string, last]) await app.asyncResult(id).get({ timeout: 30 });
  const { summary, tasks } = await app.history.workflow(first);
  expect(summary).toBe('All known tasks of this workflow have finished.');
  expect(tasks.find(({ id }) => id === first)).toMatchObject({ state: 'RESUMED', exception: null, isBlocking: false });
  expect((await app.history.workflow(last)).summary).toBe(summary);
});

test('no advice says that the resume of a part continues a failed chord', async () => {
  const [gate, part] = [closedGate(), randomUUID()];
  const parts = [app.signature('left.fails-job', { args: [gate.path, ''], taskId: part })];
  const body = await chord(parts, app.signature('tasks.echo')).applyAsync();
  const { advice } = await whyOnceBlocked(body.id, { taskId: part, place: 'ended' });
  expect(advice).toBe('The chord stays failed, whatever becomes of that part. Send the chord again');
  await until('the chord to fail', async () => (await body.state()) === 'FAILURE');
  for (const action of ['pauseJob', 'resumeJob'] as const)
    await expect(jobs[action](body.id)).rejects.toThrow(`which has failed. ${advice}`);
  gate.open();
  await reaches(await jobs.resumeJob(part), 'completed');
  expect((await app.history.workflow(body.id)).summary).toContain(`has failed at left.fails-job[${part}]`);
});

test('a queued job that no worker has received is not offered for a pause, and a purge cancels it', async () => {
  const owner = autoClose(new Celeriac('left', { brokerUrl: url, resultBackend: url }));
  owner.task('left.job', { job: true }, () => null);
  const queue = 'idle';
  const { first, last, canvas } = chainOf('left.job', [], { queue });
  await canvas.applyAsync();
  await chord([app.signature('left.job', { taskId: 'part', queue })], app.signature('tasks.echo')).applyAsync();
  await app.sendTask('left.job', { taskId: 'by-name', queue });
  await app.sendTask('python.job', { taskId: 'marked', queue, headers: { metadata: {} } });
  for (const id of [first, last]) {
    await expect(jobs.pauseJob(id)).rejects.toThrow(
      `once a worker has received it. See what it waits for: \`celeriac why ${first}\``,
    );
    await expect(jobs.cancelJob(id)).rejects.toThrow(`revoke it: \`celeriac queues revoke ${first}\``);
  }

  expect(await owner.control.purge({ queues: [queue] })).toBe(4);
  for (const id of [first, 'part', 'by-name', 'marked'])
    expect(await jobs.getJob(id)).toMatchObject({ status: 'cancelled', state: 'REVOKED' });
  expect(await app.why(last)).toMatchObject({
    taskState: 'FAILURE',
    blockedBy: { taskId: first, state: 'REVOKED', isJob: true },
  });
});

test('the last id names a plain task that was purged', async () => {
  const { first, last, canvas } = chainOf('left.fails', [], { queue: 'idle' });
  await canvas.applyAsync();
  await app.control.purge({ queues: ['idle'] });
  expect(await jobs.findJob(first)).toBeNull();
  expect((await app.why(last)).blockedBy).toMatchObject({ taskId: first, state: 'REVOKED', isJob: false });
});

test('an id that no workflow names is refused without a blocker', async () => {
  await expect(jobs.cancelJob('nothing')).rejects.toMatchObject({
    message: 'there is no job "nothing"',
    blockedBy: null,
  });
});
