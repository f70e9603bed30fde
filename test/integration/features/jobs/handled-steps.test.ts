/** A resume asks before it repeats a failed step from which its job has moved on. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { InputError, JobConflictError, type TaskContext } from '../../../../src/index.ts';
import { useRedis } from '../../../support/fixture.ts';
import { keyOf, startJobApi } from '../../../support/job-api.ts';
import { openShop } from '../../../support/shop.ts';

type Handler = (task: TaskContext) => Promise<unknown>;

const server = useRedis();
const JOB = { bind: true, job: true } as const;
const RETRIED = { ...JOB, autoretryFor: [RangeError], maxRetries: 1, defaultRetryDelay: 0 };
const handlers = new Map<string, Handler>();
let url: string;
let shop: ReturnType<typeof openShop>;
let shipped: string[];

beforeAll(async () => {
  shop = openShop((url = server.freshDb()));
  const run = (task: TaskContext, name: string) => (handlers.get(name) as Handler)(task);
  shop.app.task('once', JOB, run);
  shop.app.task('twice', RETRIED, run);
  await shop.start();
});

const done = (task: TaskContext, name: string) => task.step(name, () => null);
const ignored = (work: Promise<unknown>) => work.catch(() => null);
/** A step that works only in a resumed job. */
const failing = (task: TaskContext, name: string) =>
  task.step(name, () => {
    if (task.request.headers['celeriac_resumes'] === undefined) throw new RangeError('the carrier is down');
    shipped.push(name);
  });
const refunding = (task: TaskContext, work: Promise<unknown>, name = 'refund') =>
  work.catch(async (error: unknown) => {
    await done(task, name);
    throw error;
  });
const order: Handler = (task) => refunding(task, failing(task, 'ship'));
const child = (handler: Handler) => {
  handlers.set('child', handler);
  return shop.app.signature('once', { args: ['child'] });
};

async function fail(handler: Handler, task = 'once'): Promise<string> {
  shipped = [];
  const name = String(handlers.size);
  handlers.set(name, handler);
  const id = await shop.jobs.createJob(task, { args: [name] });
  expect(await shop.reaches(id, 'failed', 'completed')).toBe('failed');
  return id;
}

test.each<[string, Handler, string?]>([
  ['a catch', order],
  ['a catch, and the job was retried', order, 'twice'],
  [
    'a catch around an outer step',
    (task) =>
      refunding(
        task,
        task.step('outer', () => failing(task, 'ship')),
      ),
  ],
  ['a catch inside an outer step of a retried job', (task) => task.step('outer', () => order(task)), 'twice'],
  ['the same item', (task) => task.processWithCheckpoints([1], () => order(task))],
  [
    'a catch around the list',
    (task) =>
      refunding(
        task,
        task.processWithCheckpoints([1], () => failing(task, 'ship')),
      ),
  ],
  ['a job that it has called', (task) => task.call('child', child(order))],
])('a resume is refused until it may repeat a step that was refunded in %s', async (...[, handler, task]) => {
  const id = await fail(handler, task);
  for (const repeat of [undefined, ['refund']]) {
    const refusal: unknown = await shop.jobs.resumeJob(id, { repeat }).catch((error: unknown) => error);
    expect(refusal).toBeInstanceOf(JobConflictError);
    expect(refusal).toMatchObject({
      handledSteps: [{ step: 'ship', followedBy: 'refund' }],
      message: expect.stringContaining('step "refund" started after step "ship" had failed'),
    });
  }
  expect(await shop.jobs.getJob(id)).toMatchObject({ status: 'failed', resumedAs: null });
  await shop.reaches(await shop.jobs.resumeJob(id, { repeat: ['ship'] }), 'completed');
  expect(shipped).toEqual(['ship']);
});

test('a handled step is found after a thousand further steps', async () => {
  const id = await fail(async (task) => {
    await ignored(failing(task, 'card'));
    await Promise.all(Array.from({ length: 1000 }, (_, i) => done(task, `invoice ${i}`)));
    await failing(task, 'mail');
  });
  await expect(shop.jobs.resumeJob(id)).rejects.toMatchObject({ handledSteps: [{ step: 'card' }] });
});

test.each<[string, Handler, string?]>([
  ['no step has followed', (task) => done(task, 'charge').then(() => failing(task, 'ship'))],
  ['steps have failed side by side', (task) => Promise.all([failing(task, 'a'), failing(task, 'b')]), 'twice'],
  [
    'only steps inside the failed one have started again',
    (task) => task.step('outer', () => failing(task, 'ship')),
    'twice',
  ],
  [
    'only a sleep has followed',
    (task) =>
      failing(task, 'ship').catch(async (error: unknown) => {
        await task.sleep('rest', 0);
        throw error;
      }),
  ],
  [
    'the step around the failure has finished',
    (task) => task.step('pay', () => ignored(order(task))).then(() => failing(task, 'mail')),
  ],
  [
    'the item with the failure is saved',
    (task) => task.processWithCheckpoints([1], () => ignored(order(task))).then(() => failing(task, 'mail')),
  ],
  [
    'the job has acted on a timeout, which stays',
    (task) => ignored(task.waitFor('payment', { timeout: 0.01 })).then(() => failing(task, 'cancel')),
  ],
  [
    'only steps of other items have followed',
    (task) => {
      let first: Promise<unknown> | undefined;
      const each = (row: number) =>
        row === 0
          ? (first = failing(task, 'ship'))
          : ignored(first as Promise<unknown>).then(() => done(task, 'other'));
      return task.processWithCheckpoints([0, 1], each, { concurrency: 2 });
    },
  ],
])('a resume does not ask if %s', async (...[, handler, task]) => {
  await shop.reaches(await shop.jobs.resumeJob(await fail(handler, task)), 'completed');
});

test("a Python manager's resume fails instead of repeating the step, and an operator can permit it", async () => {
  const id = await fail(order);
  const resumed = await shop.app.sendTask('once', { kwargs: { original_job_id: id, resume_from: null } });
  await expect(resumed.get({ timeout: 60 })).rejects.toThrow('step "refund" started after step "ship" had failed');
  await shop.reaches(resumed.id, 'failed');
  await expect(shop.jobs.resumeJob(id)).rejects.toThrow('--repeat ship');
  expect(shipped).toEqual([]);
  await shop.reaches(await shop.jobs.resumeJob(id, { repeat: ['ship'] }), 'completed');
  expect(shipped).toEqual(['ship']);
});

test('the option must be a list of names', async () => {
  await expect(shop.jobs.resumeJob('any', { repeat: 'ship' as never })).rejects.toThrow(InputError);
  await expect(shop.jobs.resumeJob('any', { repeats: ['ship'] } as never)).rejects.toThrow('unknown option "repeats"');
});

test('the HTTP API names both steps, takes the answer, and audits it', async () => {
  const [api, id] = [await startJobApi(url), await fail(order)];
  const resume = (body?: object) => api.ask(keyOf('root'), 'POST', `/jobs/${id}/resume`, body);
  expect(await resume()).toMatchObject({
    status: 409,
    body: { handled_steps: [{ step: 'ship', followed_by: 'refund' }] },
  });
  expect((await resume({ repeat: 'ship' })).status).toBe(400);
  await shop.reaches(String((await resume({ repeat: ['ship'] })).body['new_job_id']), 'completed');
  expect(JSON.stringify(await shop.app.broker.command('XRANGE', 'celeriac:audit', '-', '+'))).toContain('repeat: ship');
});

test('the command names both steps and the flag', async () => {
  const id = await fail((task) => refunding(task, failing(task, 'ship it')));
  const main = join(import.meta.dirname, '../../../../dist/cli/main.js');
  const resume = (...flags: string[]) =>
    promisify(execFile)(process.execPath, [main, '-b', url, '--result-backend', url, 'jobs', 'resume', id, ...flags]);
  await expect(resume()).rejects.toThrow(/"refund" started after step "ship it".*jobs resume \S+ --repeat 'ship it'/u);
  const { stdout } = await resume('--repeat', 'ship it');
  await shop.reaches(stdout.split(' ')[0] ?? '', 'completed');
});
