/** Ordinary mistakes in tasks that wait, and the signal with which a cancelled job cleans up. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { join } from 'node:path';
import { Celeriac, signals, type JobManager, type TaskContext } from '../../../../src/index.ts';
import { beginIdleCancel, claimIdleCancel } from '../../../../src/features/jobs/store/lifecycle/idle-cancels.ts';
import { readBlockedCalls } from '../../../../src/operations/health/reading/blocked-calls.ts';
import { fleetPortsOf } from '../../../../src/operations/health/reading/ports.ts';
import { runTask } from '../../../../src/testing/run-task.ts';
import type { RevokedPayload } from '../../../../src/types.ts';
import { tempFolder } from '../../../support/cleanup.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { untilRecording } from '../../../support/history.ts';
import { keyOf, startJobApi, type JobApi } from '../../../support/job-api.ts';
import { startWorker } from '../../../support/processes.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const JOB = { bind: true, job: true } as const;
const ORDERED = { name: 'documents', concurrency: 1, by: 'id', keepOrder: true };
let url: string;
let api: JobApi;
let app: Celeriac;
let manager: JobManager;

beforeEach(async () => {
  api = await startJobApi((url = server.freshDb()), { workerSendTaskEvents: true });
  ({ app, manager } = api);
});

const resultOf = (id: string): Promise<unknown> => app.asyncResult(id).get({ timeout: 60 });
const untilWaiting = (id: string): Promise<void> => until('the wait', async () => (await manager.getJob(id)).waiting);
const pause = async (id: string): Promise<void> => {
  await manager.pauseJob(id);
  await until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED');
};

test.each(['async', 'prefork', 'threads'])(
  'pool %s refuses a call that would wait for its own parent, signals the cancel of a paused job, and refuses or warns of get() in a task',
  async (pool) => {
    const module = join(import.meta.dirname, '../../../fixtures/apps/traps.mjs');
    const worker = await startWorker({ broker: url }, { app: module, args: ['-P', pool, '-c', '1'] });
    await expect(resultOf(await manager.createJob('publish', { args: [7, 7] }))).rejects.toThrow('could never end');

    const held = await manager.createJob('hold', { args: ['B2'] });
    await untilWaiting(held);
    await pause(held);
    await manager.cancelJob(held);
    await until('the signal', async () => (await app.broker.command('LINDEX', 'revoked', 0)) === 'B2 revoked');

    await expect((await app.sendTask('order', { args: [1] })).get({ timeout: 60 })).rejects.toThrow('Use task.call');
    await app.sendTask('quote', { args: [1] });
    const warnings = async (): Promise<string> => (await api.ask(keyOf('root'), 'GET', '/cluster/warnings')).text;
    await until('the log line', () =>
      /Every slot of this worker waits in get\(\), in calls of quote/u.test(worker.output()),
    );
    await until('the condition', async () => (await warnings()).includes('Tasks such as quote wait in get()'));
    await app.control.poolGrow(1);
    await until('the end of the condition', async () => !(await warnings()).includes('blocked-worker'));
    await (await app.sendTask('quote', { args: [2] })).get({ timeout: 60 });
    expect(worker.output().match(/Task quote waits for a result with get\(\).*task\.call/gu)).toHaveLength(1);
  },
);

describe('a child that needs what its parent keeps', () => {
  const call = (task: TaskContext, name: string, id: number, timeout?: number): Promise<unknown> =>
    task.call('child', app.signature(name, { args: [id] }), { timeout });

  test('is refused if it needs the only permit of its parent, but not with another key, a timeout or a second permit', async () => {
    app.task('save', { limits: ORDERED }, (id: number) => id);
    app.task(
      'publish',
      { ...JOB, limits: ORDERED, params: ['id', 'other', 'timeout?'] },
      (task, _id: number, other: number, timeout: number = Infinity) => call(task, 'save', other, timeout),
    );
    await testWorker(app).start();
    const publish = async (...args: number[]) => resultOf(await manager.createJob('publish', { args }));
    await expect(publish(7, 7)).rejects.toThrow('save needs the only permit of the keepOrder limit "documents"');
    expect(await publish(7, 8)).toBe(8);
    await expect(publish(7, 7, 0.2)).rejects.toThrow('has timed out');
    await app.control.broadcast(
      'limit',
      { name: 'documents', what: 'concurrency', value: 2 },
      { reply: true, limit: 1 },
    );
    expect(await publish(9, 9)).toBe(9);
  });

  test('is refused if their queue keeps the order', async () => {
    const celeriacQueueLimits = { celery: { concurrency: 1, keepOrder: true } };
    const ordered = autoClose(new Celeriac('ordered', { brokerUrl: url, resultBackend: url, celeriacQueueLimits }));
    ordered.configure({ logger: keepingLogger([]) });
    const save = ordered.task('save', () => 1);
    const publish = ordered.task('publish', JOB, (task) => task.call('save', save.s()));
    await testWorker(ordered).start();
    await expect(resultOf((await publish.delay()).id)).rejects.toThrow('keepOrder limit "queue/celery"');
  });

  test.each(['join', 'after'] as const)(
    'is refused if it would wait for the unique key, with %s',
    async (onDuplicate) => {
      app.task('sync', { ...JOB, unique: { by: 'id', onDuplicate } }, (task, id: number, other: number = 0) =>
        other === 0 ? id : call(task, 'sync', other),
      );
      await testWorker(app).start();
      await expect(resultOf(await manager.createJob('sync', { args: [7, 7] }))).rejects.toThrow('needs the unique key');
      expect(await resultOf(await manager.createJob('sync', { args: [7, 8] }))).toBe(8);
    },
  );

  test('is found later if it is a grandchild or has a timeout, unless it only waits its turn', async () => {
    await untilRecording(app);
    app.task('save', { limits: ORDERED }, (id: number) => id);
    app.task('render', JOB, (task, id: number) => call(task, 'save', id));
    app.task('publish', { ...JOB, limits: ORDERED, params: ['id', 'other'] }, (task, _id: number, other: number) =>
      call(task, 'render', other),
    );
    app.task('review', { ...JOB, limits: ORDERED }, (task, id: number) => task.waitFor(`approval ${id}`));
    app.task('sync', { ...JOB, unique: { by: [], onDuplicate: 'after' } }, (task, id: number) =>
      call(task, 'sync', id, 600),
    );
    await testWorker(app, { concurrency: 8 }).start();
    await untilWaiting(await manager.createJob('review', { args: [2] }));
    await manager.createJob('publish', { args: [1, 2] });
    await manager.createJob('publish', { args: [7, 7] });
    await manager.createJob('sync', { args: [1] });
    let found: string[] = [];
    await until('both children', async () => {
      const aged = Array.from((await app.history.past()).tasks(), (task) => ({ ...task, atMs: task.atMs - 60_000 }));
      found = (await readBlockedCalls(fleetPortsOf(app), aged)).map(({ name, needs }) => `${name}: ${needs}`);
      return found.length >= 2 && aged.filter(({ name }) => name === 'save').length === 2;
    });
    expect(found.sort()).toEqual(['save: keepOrder permit', 'sync: unique key']);
  });
});

test('taskRevoked is sent once with the arguments and the reason, wherever a job is cancelled', async () => {
  const seen: string[] = [];
  const receiver = ({ request, reason }: RevokedPayload) => void seen.push(`${request.args.join()} ${reason}`);
  signals.taskRevoked.connect(receiver);
  onCleanup(() => void signals.taskRevoked.disconnect(receiver));
  const running = Promise.withResolvers<undefined>();
  app.task('hold', { ...JOB, unique: { by: 'seat' } }, async (task, seat: string) => {
    if (seat !== 'running') return task.sleep('hold', 600);
    running.resolve(undefined);
    await once(task.signal, 'abort');
    throw task.signal.reason;
  });
  const hold = (seat: string): Promise<string> => manager.createJob('hold', { args: [seat] });
  await manager.cancelJob(await hold('queued'));
  await Promise.all(['a@h', 'b@h'].map((nodename) => testWorker(app, { nodename }).start()));
  const [waiting = '', paused = '', revoked = ''] = await Promise.all(['waiting', 'paused', 'revoked'].map(hold));
  await Promise.all([waiting, paused, revoked].map(untilWaiting));
  await hold('waiting');
  await until('the duplicate', () => seen.includes('waiting duplicate'));
  await Promise.all([paused, revoked].map(pause));
  const started = await hold('running');
  await running.promise;
  for (const id of [waiting, paused, paused, started]) await manager.cancelJob(id);
  await app.control.revoke(revoked);
  await until('all signals', () => seen.length >= 6);
  await app.control.revoke([waiting, paused, revoked], { reply: true, limit: 2 });
  expect(seen.sort()).toEqual([
    'paused revoked',
    'queued revoked',
    'revoked revoked',
    'running terminated',
    'waiting duplicate',
    'waiting revoked',
  ]);
});

test('the rerun of a task that has failed after a wait is reported like a new call', async () => {
  await untilRecording(app);
  let isBroken = true;
  const mail = app.task('mail', { bind: true }, async (task) => {
    if (!isBroken) return;
    await task.sleep('a moment', 1);
    throw new Error('the server is down');
  });
  const events: string[] = [];
  const receiver = app.events.receiver({ '*': ({ type }) => void events.push(type) });
  await receiver.start();
  onCleanup(() => receiver.stop());
  await testWorker(app).start();
  const { id } = await mail.delay();
  await until(
    'the failure',
    async () => events.includes('task-failed') && (await app.history.get(id))?.state === 'FAILURE',
  );
  expect(events.splice(0)).toContain('celeriac-suspended');
  isBroken = false;
  await app.history.rerun(id);
  await until('the success', () => events.includes('task-succeeded'));
  expect(events).toEqual(expect.arrayContaining(['task-received', 'task-started']));
});

test('the claim of a signal does not bring back the record of a job that is forgotten meanwhile', async () => {
  const id = await manager.createJob('hold');
  const { store } = await manager.parts();
  await beginIdleCancel(store, id, { release: async () => undefined, describeStored: async () => null });
  expect(await claimIdleCancel(store, id)).toBe(true);
  await Promise.all([claimIdleCancel(store, id), store.redis.command('DEL', store.keys.record(id))]);
  expect(await store.redis.command('EXISTS', store.keys.record(id))).toBe(0);
});

test('waitFor throws without a Redis result backend, except under runTask', async () => {
  const resultBackend = `db+sqlite:///${join(tempFolder(), 'results.db')}`;
  const plain = autoClose(new Celeriac('plain', { brokerUrl: url, resultBackend }));
  plain.configure({ logger: keepingLogger([]) });
  const failure = Promise.withResolvers<unknown>();
  const job = plain.task('approve', JOB, (task) =>
    task.waitFor('approval').catch((error: unknown) => failure.resolve(error)),
  );
  await testWorker(plain).start();
  await job.delay();
  expect(String(await failure.promise)).toContain('Set result_backend to a redis:// URL');
  expect(await runTask(job, { steps: { approval: true } })).toMatchObject({ result: true });
});
