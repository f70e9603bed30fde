/** A job that has started under a higher `version` meets a worker with older code, as in a rolling deploy or a rollback. */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac, chord, JobManager, type TaskContext, type Whereabouts } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

type Rest = (task: TaskContext) => Promise<unknown>;

const server = useRedis();
let url: string;
let client: Celeriac;
let manager: JobManager;
let payments: string[];

const go: Rest = (task) => task.waitFor('go');
const resultOf = (id: string) => client.asyncResult(id).get({ timeout: 60 });
const suspension = (id: string, name = 'go') =>
  until('the wait', async () => (await manager.getJob(id)).waiting?.steps[0]?.name === name);

/** The older worker takes the message for a moment at each of its checks. */
async function whyParked(id: string): Promise<Whereabouts> {
  let found: Whereabouts | undefined;
  await until('the parked message', async () => (found = await client.why(id, { timeout: 20 })).place === 'scheduled');
  return found as Whereabouts;
}

beforeEach(() => {
  url = server.freshDb();
  payments = [];
  client = autoClose(new Celeriac('jobs', { brokerUrl: url, resultBackend: url }));
  manager = autoClose(new JobManager(client));
});

/** Starts a worker whose job pays, does the rest, and returns the worker's version. Version 2 has renamed the step. */
async function deploy(version: 1 | 2, rest: Rest, options = {}) {
  const log: string[] = [];
  const app = autoClose(new Celeriac('jobs', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger(log) });
  app.task('pay', { bind: true, job: true, ...(version > 1 && { version }), ...options }, async (task) => {
    const name = version > 1 && (await task.startVersion()) > 1 ? 'pay out' : 'pay';
    await task.step(name, () => payments.push(task.request.id));
    await rest(task);
    return version;
  });
  app.task('echo', (value: unknown) => value);
  const worker = testWorker(app, { nodename: `v${version}@h`, concurrency: 10 });
  await worker.start();
  const warning = () =>
    until('the warning', () => log.some((line) => line.includes('under version 2, but this worker has version 1')));
  return { worker, warning };
}

test.each<[string, object]>([
  ['no other option', {}],
  ['early acks', { acksLate: false }],
  ['a unique key', { unique: {} }],
  ['a limit that keeps the order', { limits: { concurrency: 1, keepOrder: true } }],
])('a woken job with %s waits for a worker of its version', async (_, options) => {
  const { worker } = await deploy(2, go, options);
  const id = await manager.createJob('pay');
  await suspension(id);
  await worker.stop();
  const old = await deploy(1, go, options);
  await manager.sendToJob(id, 'go', true);
  await old.warning();
  await deploy(2, go, options);
  expect([await resultOf(id), payments]).toEqual([2, [id]]);
});

test('a chord goes on once its job has found a worker of its version', async () => {
  const { worker } = await deploy(2, go);
  const header = [client.signature('echo', { args: ['sibling'] }), client.signature('pay').set({ taskId: 'job' })];
  const body = await chord(header, client.signature('echo')).applyAsync();
  await until('the job', () => manager.findJob('job'));
  await suspension('job');
  await worker.stop();
  const old = await deploy(1, go);
  await manager.sendToJob('job', 'go', true);
  await old.warning();
  await deploy(2, go);
  expect([await resultOf(body.id), payments]).toEqual([['sibling', 2], ['job']]);
});

test('a retry waits for a worker of its version', async () => {
  const retry: Rest = async (task) => {
    if (task.request.retries === 0) task.retry({ countdown: 3600 });
  };
  const { worker } = await deploy(2, retry);
  const id = await manager.createJob('pay');
  await until('the retry', async () => (await manager.getJob(id)).state === 'RETRY');
  await worker.stop();
  const old = await deploy(1, retry);
  // The search misses a message that the worker takes from the queue meanwhile, and then returns null.
  await until('the retry to be due', () => client.control.reschedule(id, { countdown: 0 }).catch(() => null));
  await old.warning();
  await deploy(2, retry);
  expect([await resultOf(id), payments]).toEqual([2, [id]]);
});

test('a resumed job waits for a worker of its version', async () => {
  const { worker } = await deploy(2, () => Promise.reject(new Error('refused')));
  const id = await manager.createJob('pay');
  await expect(resultOf(id)).rejects.toThrow('refused');
  await worker.stop();
  const old = await deploy(1, async () => undefined);
  const resumed = await manager.resumeJob(id);
  await old.warning();
  expect((await whyParked(resumed)).summary).toContain('it needs version 2');
  await deploy(2, async () => undefined);
  expect([await resultOf(resumed), payments]).toEqual([2, [id]]);
});

test('a job whose first run was cut short waits for a worker of its version', async () => {
  let isHanging = false;
  const hang: Rest = ({ signal }) =>
    new Promise((_, reject) => {
      isHanging = true;
      signal.addEventListener('abort', () => reject(signal.reason as Error));
    });
  const { worker } = await deploy(2, hang);
  const id = await manager.createJob('pay');
  await until('the payment', () => isHanging);
  await worker.stop('cold');
  const old = await deploy(1, async () => undefined);
  await old.warning();
  await deploy(2, async () => undefined);
  expect([await resultOf(id), payments]).toEqual([2, [id]]);
});

test('why names the version that a held job needs, and asks for a value only until it has come', async () => {
  const { worker } = await deploy(2, go);
  const id = await manager.createJob('pay');
  await suspension(id);
  await worker.stop();
  const old = await deploy(1, go);
  expect((await client.why(id)).advice).toContain('Send the value');
  await manager.sendToJob(id, 'go', true);
  await old.warning();
  const held = await whyParked(id);
  expect(held).toMatchObject({
    summary: `Task pay[${id}] is held back in queue "celery": it needs version 2 of its task, but v1@h has version 1.`,
    advice: expect.stringMatching(/^Start a worker with that version/u),
    waitsFor: { kind: 'consumer', needs: 'other' },
  });
  expect(held.waitingSteps).toBeUndefined();
  await old.worker.stop();
  expect((await client.why(id)).advice).toBe('Start a worker with -Q celery');
});

test('a job that waits for a newer worker can be cancelled', async () => {
  const { worker } = await deploy(2, go);
  const id = await manager.createJob('pay');
  await suspension(id);
  await worker.stop();
  const old = await deploy(1, go);
  await manager.sendToJob(id, 'go', true);
  await old.warning();
  await manager.cancelJob(id);
  await until('the revoke', async () => (await client.asyncResult(id).state()) === 'REVOKED');
  expect(payments).toEqual([id]);
});

test('after a rollback, an old job goes on although a newer worker has suspended it', async () => {
  const twice: Rest = (task) => go(task).then(() => task.waitFor('again'));
  const first = await deploy(1, twice);
  const id = await manager.createJob('pay');
  await suspension(id);
  await first.worker.stop();
  const second = await deploy(2, twice);
  await manager.sendToJob(id, 'go', true);
  await suspension(id, 'again');
  await second.worker.stop();
  await deploy(1, twice);
  await manager.sendToJob(id, 'again', true);
  expect([await resultOf(id), payments]).toEqual([1, [id]]);
});

test('workers of two versions side by side pay each job once', async () => {
  await Promise.all([deploy(1, go), deploy(2, go)]);
  const ids = await Promise.all(Array.from({ length: 30 }, () => manager.createJob('pay')));
  for (const id of ids) await suspension(id);
  for (const id of ids) await manager.sendToJob(id, 'go', true);
  await Promise.all(ids.map(resultOf));
  expect(payments.toSorted()).toEqual(ids.toSorted());
});
