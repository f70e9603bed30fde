/**
 * How a manager handles operations that were interrupted by a crash or are still in progress, and jobs that wait for
 * very long.
 */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Celeriac, JobManager } from '../../../src/index.ts';
import type { Backend } from '../../../src/backend/backend.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { recordName } from '../../../src/broker/leases/run-records.ts';
import { CANCEL, RESUME } from '../../../src/features/jobs/store/access/action-scripts.ts';
import type { JobStore } from '../../../src/features/jobs/store/access/store.ts';
import { CANCELLED } from '../../../src/features/jobs/store/lifecycle/finish.ts';
import { series } from '../../../src/features/jobs/store/resumes/current-job.ts';
import { Reconciler } from '../../../src/features/jobs/upkeep/reconcile.ts';
import { reconcilePorts } from '../../../src/manager/ports.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { nameSuccessorOnly, shelve } from '../../support/job-writes.ts';
import { calls, Proxy, pushes } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';
import { checkTwice } from '../../support/upkeep.ts';

const DAY = 86_400;

const redis = useRedis();
let port: RedisPort;
let app: Celeriac;
let manager: JobManager;
let store: JobStore;
let backend: Backend;

beforeAll(async () => {
  const url = redis.freshDb();
  port = testPort(url);
  app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  // Register the task, so that a resume sends a new message.
  app.task('t.add', (x: number, y: number) => x + y);
  manager = autoClose(new JobManager(app));
  ({ store, backend } = await manager.parts());
  // Without a lease, the instance that the tests start jobs on would count as dead once Redis has been up for a while.
  await port.command('ZADD', new BrokerKeys().members, Date.now() / 1000 + 86_400, 'worker');
});

/** The manager does no background maintenance until a test starts it. */
beforeEach(() => manager.close());

const ttl = async (key: string): Promise<number> => Number(await port.command('TTL', key));

/** Creates a job in the state in which a worker leaves it after a pause. */
async function pausedJob(progress: unknown): Promise<string> {
  const id = await manager.createJob('t.add', { args: [1, 2] });
  await shelve(store, id, progress);
  return id;
}

test.each([
  ['resumed', true, { last: 3 }],
  ['restarted', false, undefined],
] as const)(
  'the manager creates the new job if the client of 1.4.6 that %s a job died before creating it',
  async (verb, takesProgress, progress) => {
    const [id, next] = [await pausedJob({ last: 3 }), randomUUID()];
    await nameSuccessorOnly(store, id, next, takesProgress);
    expect(await manager.getJob(id)).toMatchObject({ status: 'resumed', resumedAs: next });
    await manager.start();
    await until('the new job to be there', async () => (await manager.findJob(next)) !== null);
    const { metadata, originalJobId } = await manager.getJob(next);
    expect([originalJobId, metadata[verb === 'resumed' ? 'resumed_from' : 'restarted_from']]).toEqual([id, id]);
    await until('its message to be sent', async () => (await manager.getJob(next)).isSent);
    expect((await store.message(next))?.kwargs['resume_from']).toEqual(progress);
    expect(await port.command('EXISTS', store.keys.checkpoint(next))).toBe(takesProgress ? 1 : 0);
  },
);

test('repeating an interrupted restart returns the job id that was already reserved', async () => {
  const [id, next] = [await pausedJob({ last: 3 }), randomUUID()];
  await nameSuccessorOnly(store, id, next, true);
  expect(await manager.restartJob(id)).toBe(next);
  expect(await port.command('EXISTS', store.keys.checkpoint(next))).toBe(0);
  await expect(manager.restartJob(id)).rejects.toMatchObject({ code: 'CELERIAC_JOB_CONFLICT' });
});

test('two managers that both resume or both restart a paused job get the same new job', async () => {
  const other = new JobManager(app);
  const resumed = await pausedJob({ last: 3 });
  const next = await manager.resumeJob(resumed);
  expect(await other.resumeJob(resumed)).toBe(next);
  await expect(other.restartJob(resumed)).rejects.toThrow(`continues as ${next}`);
  const restarted = await pausedJob({ last: 3 });
  const anew = await manager.restartJob(restarted);
  expect(await other.restartJob(restarted)).toBe(anew);
  await expect(other.resumeJob(restarted)).rejects.toThrow(`continues as ${anew}`);
  // A short job may finish before a proxy repeats the request.
  const end = { status: 'completed', startedAt: null, completedAt: new Date().toISOString() } as const;
  for (const id of [anew, restarted]) {
    await backend.store({ taskId: id, state: 'SUCCESS', result: 3, traceback: null, children: [] });
    await store.transitions.end(id, end);
  }
  expect(await other.restartJob(restarted)).toBe(anew);
  await store.transitions.changeMeta(anew, (meta) => ({ ...meta, created_at: '2026-01-01T00:00:00+00:00' }));
  const later = await manager.restartJob(restarted);
  expect([anew, restarted]).not.toContain(later);
  expect(await other.restartJob(restarted)).toBe(later);
});

test("the manager copies a resumed job's outcome to the original job if the worker did not", async () => {
  const [done, failed] = [await pausedJob({ last: 3 }), await pausedJob({ last: 3 })];
  const next = await manager.resumeJob(done);
  const unknown = await manager.resumeJob(failed);
  const error = { exc_type: 'NotRegistered', exc_message: ['t.add'], exc_module: 'celery.exceptions' };
  const nothing = { traceback: null, children: [] };
  await backend.store({ taskId: next, state: 'SUCCESS', result: 3, ...nothing });
  await backend.store({ taskId: unknown, state: 'FAILURE', result: error, ...nothing });
  await manager.start();
  await until('both to end', async () => {
    const jobs = [await manager.getJob(done), await manager.getJob(failed)];
    return jobs.every(({ completedAt }) => completedAt !== null);
  });
  expect(await manager.getJob(done)).toMatchObject({ status: 'completed', result: 3, resumedAs: next });
  expect(await manager.getJob(failed)).toMatchObject({ status: 'failed', error: { type: 'NotRegistered' } });
  // The job can be resumed again by its old id, and continues from its checkpoint.
  const again = await manager.resumeJob(failed);
  expect(await manager.getJob(again)).toMatchObject({ status: 'pending', resumedFrom: unknown });
  expect((await store.message(again))?.kwargs['resume_from']).toEqual({ last: 3 });
});

test('a waiting job runs if it is resumed just before a worker acts on its pause', async () => {
  const id = await manager.createJob('py.slow');
  await manager.pauseJob(id);
  expect(await manager.resumeJob(id)).toBe(id);
  expect(await manager.resumeJob(id)).toBe(id);
  expect(await shelve(store, id)).toBe('runs on');
  expect(await manager.getJob(id)).toMatchObject({ status: 'pending' });
  await manager.pauseJob(id);
  expect(await shelve(store, id)).toBe('shelved');
});

test("a resumed job that is paused before it starts keeps the original job's checkpoint", async () => {
  const id = await pausedJob(null);
  await port.command('SET', store.keys.checkpoint(id), '{"task_name": "t.add", "data": {"last": 8}}');
  // Simulate a resume by a Python manager, whose message a worker has parked.
  const next = await manager.createJob('t.add', { args: [1, 2], queue: 'nobody' });
  await manager.pauseJob(next);
  expect(await manager.getJobCheckpoint(next)).toMatchObject({ data: null });
  const old = await store.actions.inspect(id);
  expect(await store.actions.resume(old, await store.message(id), { id: next, start: 'from progress' })).toBe(true);
  expect(await manager.getJobCheckpoint(next)).toMatchObject({ data: { last: 8 } });
  // A job that has not started reports the checkpoint from which it would have started.
  const other = await manager.createJob('t.add', { args: [1, 2], queue: 'nobody' });
  await manager.pauseJob(other);
  expect(await shelve(store, other, { last: 5 })).toBe('shelved');
  expect(await manager.getJobCheckpoint(other)).toMatchObject({ data: { last: 5 } });
});

test('a completed job stays completed if a Python manager later writes its status as pending', async () => {
  const id = await manager.createJob('t.add', { args: [1, 2], jobType: 'quick' });
  const completedAt = '2026-01-02T03:04:05.000000+00:00';
  await store.transitions.end(id, { status: 'completed', startedAt: null, completedAt });
  const late = { task_name: 't.add', created_at: '2026-01-02T03:04:05.5', status: 'pending', job_type: 'quick' };
  await port.command('SET', store.keys.meta(id), JSON.stringify(late));
  expect(await manager.getJob(id)).toMatchObject({ status: 'completed', completedAt });
  expect((await manager.listJobs({ status: 'pending', jobType: 'quick' })).jobs).toEqual([]);
  expect(await manager.restartJob(id)).not.toBe(id);
});

test('a scheduled job keeps its ETA after a pause and resume', async () => {
  const eta = new Date(Date.now() + 30 * DAY * 1000);
  const id = await manager.createJob('t.add', { args: [1, 2], eta });
  await manager.pauseJob(id);
  const next = await manager.getJob(await manager.resumeJob(id));
  expect([next.status, Date.parse(next.eta ?? '')]).toEqual(['scheduled', eta.getTime()]);
  const messages = (await port.command('LRANGE', 'celery', 0, -1)) as string[];
  const own = messages.map((text) => (JSON.parse(text) as { headers: { id: string; eta: string } }).headers);
  expect(Date.parse(own.find((headers) => headers.id === next.jobId)?.eta ?? '')).toBe(eta.getTime());
});

test('the pause flag of a waiting job lasts as long as the job, even if another program set it', async () => {
  const id = await manager.createJob('t.add', { args: [1, 2], countdown: 30 * DAY });
  await manager.pauseJob(id);
  expect(await ttl(store.keys.pause(id))).toBe(-1);
  expect(await ttl(store.keys.checkpoint(id))).toBe(-1);
  expect(await ttl(store.keys.record(id))).toBe(-1);
  const theirs = await manager.createJob('t.add', { args: [1, 2] });
  await port.command('SET', store.keys.pause(theirs), '1', 'EX', DAY);
  const held = await pausedJob(null);
  await manager.start();
  await until('its flag to be kept', async () => (await ttl(store.keys.pause(theirs))) > 6 * DAY);
  expect(await ttl(store.keys.record(held))).toBe(-1);
});

test('forgetting a job while its worker records its completion leaves no keys behind', async () => {
  const id = await manager.createJob('t.add', { args: [1, 2] });
  await store.setRecord(id, { instance: 'worker', worker: 'w@here' });
  await backend.store({ taskId: id, state: 'SUCCESS', result: 3, traceback: null, children: [] });
  const { store: own } = await manager.parts();
  const read = own.readOne.bind(own);
  let looks = 0;
  own.readOne = (asked) => {
    looks += 1;
    return read(asked);
  };
  const forgetting = manager.forgetJob(id);
  await until('it to wait for the worker', () => looks > 1);
  const ending = { status: 'completed', startedAt: null, completedAt: new Date().toISOString() } as const;
  await store.transitions.end(id, ending);
  await forgetting;
  expect(await port.command('KEYS', `*${id}*`)).toEqual([]);
});

test("repeating an interrupted cancel revokes the job's task", async () => {
  const id = await manager.createJob('t.add', { args: [1, 2] });
  await store.setRecord(id, { instance: 'worker', worker: 'w@here' });
  await store.cancel(id);
  expect(await manager.cancelJob(id)).toMatchObject({ status: 'cancelled' });
  expect(await port.command('ZSCORE', new BrokerKeys().revoked, id)).not.toBeNull();
});

test('the manager revokes a running job whose canceller died before sending the revoke', async () => {
  const id = await manager.createJob('t.add', { args: [1, 2] });
  await store.setRecord(id, { instance: 'worker', worker: 'w@here' });
  await store.cancel(id);
  expect(await manager.getJob(id)).toMatchObject({ status: 'cancelled', state: 'REVOKED' });
  await manager.start();
  await until('the revoke', async () => (await port.command('ZSCORE', new BrokerKeys().revoked, id)) !== null);
});

describe('without a manager, the upkeep', () => {
  const broker = new BrokerKeys();
  const endOf = async (id: string) => (await store.readOne(id)).record?.endedAs;

  /** Returns a job whose next check is not due yet. */
  async function startedJob(instance: string): Promise<string> {
    const id = await manager.createJob('t.add', { args: [1, 2] });
    await store.setRecord(id, { instance, acksLate: false, startedAt: new Date().toISOString() });
    await port.command('ZADD', store.keys.index('kept'), Date.now(), id);
    return id;
  }

  test('revokes a running job whose canceller has died', async () => {
    const id = await startedJob('worker');
    await store.cancel(id);
    await checkTwice(app, 0);
    expect(await port.command('ZSCORE', broker.revoked, id)).not.toBeNull();
    expect(await endOf(id)).toBeNull();
  });

  test('gives each former id the outcome that a Python worker has stored', async () => {
    const first = await pausedJob({ last: 3 });
    const second = await manager.resumeJob(first);
    await shelve(store, second);
    const last = await manager.resumeJob(second);
    await backend.store({ taskId: last, state: 'SUCCESS', result: 3, traceback: null, children: [] });
    await checkTwice(app, 0);
    for (const id of [first, second, last]) {
      expect(await endOf(id)).toBe('completed');
      expect(await app.asyncResult(id).get()).toBe(3);
    }
  });

  test.each([
    ['was recovered', () => port.command('ZADD', broker.runners, 1, 'dead')],
    ['is still registered', () => port.command('ZADD', broker.members, 1, 'dead')],
  ])('fails a lost job and notifies its canvas only after the grace, if its worker %s', async (fate, endGrace) => {
    const id = await startedJob('dead');
    const name = recordName({ id, task: 't.add', queue: 'celery', startedAtMs: Date.now() }, 1);
    await port.command('HSET', broker.runRecords('dead'), name, '');
    await port.command('ZADD', broker.runners, '+inf', 'dead');
    if (fate === 'is still registered') {
      await port.command('ZADD', broker.members, Date.now() / 1000 - 60, 'dead');
      // A lease that another run of Redis has renewed is unknown for the time of one lease.
      const [, server = ''] = /^run_id:(\w+)/mu.exec(String(await port.command('INFO', 'server'))) ?? [];
      await port.command('HSET', broker.member('dead'), 'server', server);
    }
    const notified = new Map<string, string>();
    const reconciler = new Reconciler({
      ...reconcilePorts(app, store, backend),
      follow: async (task, error) => void notified.set(task.id, error.exc_type),
    });
    await until('the job to show as failed', async () => (await manager.getJob(id)).status === 'failed');
    expect([await reconciler.reconcile(id), await endOf(id), notified.size]).toEqual([null, null, 0]);
    await endGrace();
    expect(await reconciler.reconcile(id)).toBe('fail lost');
    expect([await endOf(id), notified.get(id)]).toEqual(['failed', 'WorkerLostError']);
  });
});

test("the revoke of a started job ends it only once a Python manager's pause would have shown", async () => {
  const id = await manager.createJob('t.add', { args: [1, 2] });
  await store.setRecord(id, { startedAt: new Date().toISOString() });
  const reconciler = new Reconciler(reconcilePorts(app, store, backend));
  const revokedMs = Date.now();
  await backend.store({ ...CANCELLED, taskId: id });
  await until('the end', async () => (await reconciler.reconcile(id)) === 'close');
  expect(Date.now() - revokedMs).toBeGreaterThanOrEqual(2000);
});

test('links that lead in a circle end a series of jobs', async () => {
  const [first, second] = [randomUUID(), randomUUID()];
  await store.setRecord(first, { resumedAs: second });
  await store.setRecord(second, { resumedAs: first });
  expect((await series(store, first)).map(({ id }) => id)).toEqual([first, second]);
});

test.each(['resumeJob', 'restartJob'] as const)(
  'the manager sends the new job if a client died in %s before sending it',
  async (method) => {
    const id = await pausedJob({ last: 3 });
    const proxy = await Proxy.start(String(app.config.brokerUrl));
    const dying = autoClose(new Celeriac('client', { brokerUrl: proxy.url, resultBackend: app.config.resultBackend }));
    dying.task('t.add', (x: number, y: number) => x + y);
    const sending = proxy.hold('command', pushes());
    const call = new JobManager(dying)[method](id);
    const held = await sending;
    const { status, resumedAs } = await manager.getJob(id);
    const next = resumedAs as string;
    expect([status, (await manager.getJob(next)).status]).toEqual(['resumed', 'pending']);
    await store.transitions.changeMeta(next, (meta) => ({ ...meta, created_at: '2026-01-01T00:00:00+00:00' }));
    await manager.start();
    await until('its message', async () => (await app.control.listWaiting({})).tasks.some((task) => task.id === next));
    held.pass();
    await call;
  },
);

test.each([
  ['resumeJob', RESUME],
  ['cancelJob', CANCEL],
] as const)('%s takes effect once if the reply to its write is lost', async (method, script) => {
  const id = await pausedJob({ last: 3 });
  const proxy = await Proxy.start(String(app.config.resultBackend));
  const other = autoClose(new Celeriac('client', { brokerUrl: app.config.brokerUrl, resultBackend: proxy.url }));
  await port.command('SCRIPT', 'LOAD', script.lua);
  const queued = Number(await port.command('LLEN', 'celery'));
  await Promise.all([proxy.lose('reply', calls(script)), new JobManager(other)[method](id)]);
  const isResume = method === 'resumeJob';
  expect((await manager.getJob(id)).status).toBe(isResume ? 'resumed' : 'cancelled');
  expect(await port.command('LLEN', 'celery')).toBe(queued + (isResume ? 1 : 0));
});

test('a job that fails during a cancel stays failed, also in lists and after its result expires', async () => {
  const id = await manager.createJob('t.add', { args: [1, 2], jobType: 'fails' });
  const other = new JobManager(app);
  const { actions } = (await other.parts()).store;
  const inspect = actions.inspect.bind(actions);
  actions.inspect = async (asked) => {
    actions.inspect = inspect;
    const job = await inspect(asked);
    const error = { exc_type: 'ValueError', exc_message: ['no'], exc_module: 'builtins' };
    await backend.store({ taskId: id, state: 'FAILURE', result: error, traceback: null, children: [] });
    await store.transitions.end(id, { status: 'failed', startedAt: null, completedAt: new Date().toISOString() });
    return job;
  };
  expect(await other.cancelJob(id)).toMatchObject({ status: 'failed', error: { type: 'ValueError' } });
  expect((await manager.listJobs({ status: 'failed', jobType: 'fails' })).jobs).toMatchObject([{ jobId: id }]);
  await backend.forget(id);
  expect(await manager.getJob(id)).toMatchObject({ status: 'failed' });
});

test('a job can be cancelled even if its stored metadata is binary garbage', async () => {
  const id = await manager.createJob('t.add', { args: [1, 2] });
  await port.command('SET', store.keys.meta(id), Buffer.from([0x80, 0x04, 0x95, 0xff]));
  expect(await manager.cancelJob(id)).toMatchObject({ status: 'cancelled', problems: [] });
});

test('a resume withdraws a pause request that a Python worker has not seen yet', async () => {
  await port.command('SET', store.keys.meta('in-python'), '{"task_name": "py.slow"}');
  await port.command(
    'SET',
    'celery-task-meta-in-python',
    '{"status": "PROGRESS", "result": {}, "task_id": "in-python"}',
  );
  expect(await manager.pauseJob('in-python')).toMatchObject({ status: 'running', isPauseRequested: true });
  expect(await manager.resumeJob('in-python')).toBe('in-python');
  expect(await manager.getJob('in-python')).toMatchObject({ status: 'running', isPauseRequested: false });
});

test('resuming a failed job whose message is not stored is rejected with that reason', async () => {
  await port.command('SET', store.keys.meta('no-checkpoint'), '{"task_name": "t.add", "status": "failed"}');
  await expect(manager.resumeJob('no-checkpoint')).rejects.toThrow('its message is not known');
});

test('a resumed job gets the status of its new job even if the result of that job has expired', async () => {
  const ids: string[] = [];
  for (const status of ['completed', 'cancelled', 'failed'] as const) {
    const id = await pausedJob({ last: 3 });
    const next = await manager.resumeJob(id);
    await store.transitions.end(next, { status, startedAt: null, completedAt: new Date().toISOString() });
    ids.push(id);
  }
  await manager.start();
  const jobs = () => Promise.all(ids.map((id) => manager.getJob(id)));
  await until('all to end', async () => (await jobs()).every(({ completedAt }) => completedAt !== null));
  expect(await jobs()).toMatchObject([
    { status: 'completed', state: 'SUCCESS', result: null },
    { status: 'cancelled', state: 'REVOKED' },
    { status: 'failed', state: 'FAILURE', error: { message: 'the cause of the failure is unknown' } },
  ]);
});

test('the manager sends the message of a job whose creator died before sending it, and only once', async () => {
  const id = await manager.createJob('t.add', { args: [4, 5], queue: 'unsent' });
  await port.command('DEL', 'unsent');
  await store.setRecord(id, { isSent: false });
  await store.transitions.changeMeta(id, (meta) => ({
    ...meta,
    created_at: new Date(Date.now() - 60_000).toISOString(),
  }));
  await manager.start();
  await until('its message to be sent', async () => (await manager.getJob(id)).isSent);
  await (await manager.parts()).sender.ensureSent(id);
  expect((await app.control.listWaiting({ queue: 'unsent' })).tasks).toMatchObject([{ id, name: 't.add' }]);
});

test('a job manager without a result backend rejects a call with the reason, and can be closed', async () => {
  const without = new JobManager(autoClose(new Celeriac('client', { brokerUrl: redis.url })));
  await expect(without.listJobs()).rejects.toThrow('none is configured: set result_backend');
  await expect(without.close()).resolves.toBeUndefined();
});
