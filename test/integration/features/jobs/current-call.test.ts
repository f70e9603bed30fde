/** A job that has replaced itself goes on with its current call. Only a restart takes the first one. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, JobManager, type TaskContext } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const MONTHS = [0, 1, 2, 3];
let app: Celeriac;
let manager: JobManager;
let worker: ReturnType<typeof testWorker>;
let billed: number[];
/** Where the third month fails, once for each entry. */
let faults: string[];

function stumble(month: number, where: string): void {
  if (month === 2 && faults[0] === where) throw new Error(`unavailable ${faults.shift()}`);
}

/** Bills a month, and goes on with the next one in the task `next`. */
const billing = (next?: string) => async (task: TaskContext, month: number) => {
  stumble(month, 'before the first step');
  await task.step('bill', () => void billed.push(month));
  await task.step('mail', () => stumble(month, 'in a step'));
  if (month < 3) return task.replace(app.signature(next ?? task.name, { args: [month + 1] }));
  return 'done';
};

beforeEach(async () => {
  const url = server.freshDb();
  [billed, faults] = [[], []];
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger() });
  manager = autoClose(new JobManager(app));
  const job = { bind: true, job: true } as const;
  app.task('bill', job, billing());
  app.task('bill.by_message', { bind: true }, billing());
  app.task('bill.first', job, billing('bill'));
  app.task('bill.then_waiting', job, billing('bill.waiting'));
  app.task('bill.dead_letters', { ...job, deadLetterQueue: 'failed' }, billing());
  app.task('parent', job, (task, name: string) => {
    const call = () => task.call('child', app.signature(name, { args: [0] }));
    return task.step('billing', call, { maxRetries: 2, defaultRetryDelay: 0 });
  });
  app.task('bill.waiting', job, async (task, month: number) => {
    await task.step('bill', () => void billed.push(month));
    return month === 0 ? task.replace(app.signature(task.name, { args: [1] })) : task.waitFor('go');
  });
  worker = testWorker(app);
  await worker.start();
});

const ended = (id: string) =>
  until('the end', async () => (await app.broker.command('HEXISTS', keys.record(id), 'ended')) === 1);

async function failedJob(name: string, ...where: string[]): Promise<string> {
  faults = where;
  const id = await manager.createJob(name, { args: [0] });
  await ended(id);
  return id;
}

const resultOf = (id: string) => app.asyncResult(id).get({ timeout: 60 });

/** Sends what a Python job manager sends. */
const pythonResume = (id: string, args: unknown[], name = 'bill') =>
  app.sendTask(name, { args, kwargs: { original_job_id: id }, headers: { metadata: { resumed_from: id } } });

describe.each(['in a step', 'before the first step'])('after a failure %s of the third month', (where) => {
  test.each(['bill', 'bill.by_message', 'bill.first'])('two resumes of %s bill each month once', async (name) => {
    const id = await failedJob(name, where, where);
    await ended(await manager.resumeJob(id));
    expect([await resultOf(await manager.resumeJob(id)), billed]).toEqual(['done', MONTHS]);
  });

  test.each(['bill', 'bill.first'])('two retries of the parent of %s bill each month once', async (name) => {
    faults = [where, where];
    expect([await resultOf(await manager.createJob('parent', { args: [name] })), billed]).toEqual(['done', MONTHS]);
  });

  test.each([
    ['bill', []],
    ['bill', [0]],
    ['bill.first', []],
    ['bill.first', [0]],
  ])("two of Python's resumes of %s with the arguments %j bill each month once", async (name, args) => {
    const first = await pythonResume(await failedJob(name, where, where), args, name);
    await ended(first.id);
    expect([await resultOf((await pythonResume(first.id, args, name)).id), billed]).toEqual(['done', MONTHS]);
  });

  test('a requeued dead letter and a resume bill each month once', async () => {
    const id = await failedJob('bill.dead_letters', where, where);
    await until('the requeue', async () => (await app.deadLetters.requeue([id])).length === 1);
    await until('the second failure', () => faults.length === 0);
    await ended(id);
    expect([await resultOf(await manager.resumeJob(id)), billed]).toEqual(['done', MONTHS]);
  });

  test('an exported job goes on with that month', async () => {
    const id = await failedJob('bill', where);
    const [archive, lines] = [await manager.archive(), [] as string[]];
    for await (const line of archive.lines()) lines.push(line);
    await manager.forgetJob(id);
    for (const line of lines) await archive.add(line);
    expect([await resultOf(await manager.resumeJob(id)), billed]).toEqual(['done', MONTHS]);
  });
});

test('a restart begins with the first call', async () => {
  await resultOf(await manager.restartJob(await failedJob('bill', 'before the first step')));
  expect(billed).toEqual([0, 1, ...MONTHS]);
});

test('the restart of a paused job begins its current call again, even if no worker has seen the pause', async () => {
  const id = await manager.createJob('bill.waiting', { args: [0] });
  await until('the wait', async () => (await manager.getJob(id)).waiting != null);
  // The worker closes the app's connections.
  await worker.stop();
  manager = autoClose(new JobManager(app));
  await manager.pauseJob(id);
  const restarted = await manager.restartJob(id);
  await testWorker(app).start();
  await manager.sendToJob(restarted, 'go', true);
  await resultOf(restarted);
  expect(billed).toEqual([0, 1, 1]);
});

test("Python's resume of a paused job goes on in the task that has replaced the first, and answers the old id", async () => {
  const id = await manager.createJob('bill.then_waiting', { args: [0] });
  await until('the wait', async () => (await manager.getJob(id)).waiting != null);
  await manager.pauseJob(id);
  const resumed = await pythonResume(id, [0], 'bill.then_waiting');
  await until('the resume', async () => (await manager.getJob(id)).resumedAs === resumed.id);
  await manager.sendToJob(id, 'go', 'yes');
  expect([await resultOf(resumed.id), await resultOf(id), billed]).toEqual(['yes', 'yes', [0, 1]]);
});

test("Python's resume of the first task with other arguments gets no steps of the paused task that has replaced it", async () => {
  const id = await manager.createJob('bill.then_waiting', { args: [0] });
  await until('the wait', async () => (await manager.getJob(id)).waiting != null);
  await manager.pauseJob(id);
  await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
  expect([await resultOf((await pythonResume(id, [3], 'bill.then_waiting')).id), billed]).toEqual(['done', [0, 1, 3]]);
});

test("Python's resume keeps its countdown when it is sent on to another task", async () => {
  const headers = { metadata: { resumed_from: await failedJob('bill.first', 'in a step') } };
  const { id } = await app.sendTask('bill.first', { headers, countdown: 3600 });
  const statusOf = async () => (await manager.findJob(id))?.status ?? 'pending';
  await until('its arrival', async () => (await statusOf()) !== 'pending');
  expect(await statusOf()).toBe('scheduled');
});

test.each(['bill', 'bill.first'])("Python's resume of %s does not run after it has expired", async (name) => {
  const headers = { metadata: { resumed_from: await failedJob(name, 'in a step') } };
  const { id } = await app.sendTask(name, { headers, expires: new Date(Date.now() - 1000) });
  await expect(resultOf(id)).rejects.toThrow('expired');
});

test("Python's resume that is sent on twice bills each month once", async () => {
  const id = await manager.createJob('bill.then_waiting', { args: [0] });
  await until('the wait', async () => (await manager.getJob(id)).waiting != null);
  await manager.pauseJob(id);
  const options = { taskId: 'resumed', headers: { metadata: { resumed_from: id } } };
  await Promise.all([app.sendTask('bill.then_waiting', options), app.sendTask('bill.then_waiting', options)]);
  await until('the resume', async () => (await manager.getJob(id)).resumedAs === 'resumed');
  await manager.sendToJob(id, 'go', 'yes');
  expect([await resultOf('resumed'), billed]).toEqual(['yes', [0, 1]]);
});

test.each(['bill', 'bill.first'])("other arguments of Python's resume of %s take precedence", async (name) => {
  await resultOf((await pythonResume(await failedJob(name, 'before the first step'), [3], name)).id);
  expect(billed).toEqual([0, 1, 3]);
});

test('a resume is refused if the steps of the current call have expired', async () => {
  const id = await failedJob('bill', 'in a step');
  await app.broker.command('DEL', keys.checkpoint(id), keys.results(id));
  await expect(manager.resumeJob(id)).rejects.toThrow('its checkpoint or steps have expired');
});
