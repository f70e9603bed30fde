/** Each change of a job's state is one exchange with Redis, and one more after a change by another program. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, expect, jest, test } from '@jest/globals';
import type { Worker, WorkerOptions } from '../../../../src/app/worker.ts';
import { PROGRESS, STORE } from '../../../../src/backend/redis/scripts.ts';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { SHELVE } from '../../../../src/features/jobs/store/access/action-scripts.ts';
import { CREATE, SET_FIELDS } from '../../../../src/features/jobs/store/access/scripts.ts';
import { JOB_STATUSES } from '../../../../src/features/jobs/store/format/status.ts';
import { JobStore } from '../../../../src/features/jobs/store/access/store.ts';
import {
  END,
  REGISTER,
  SET_META,
  SET_RUN_FIELDS,
  SNAPSHOT,
  START,
} from '../../../../src/features/jobs/store/access/transition-scripts.ts';
import { Celeriac, JobManager, signals, type AsyncResult, type TaskContext } from '../../../../src/index.ts';
import { markRedelivered } from '../../../../src/protocol/redelivery.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { onCleanup } from '../../../support/cleanup.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startLockstep } from '../../../support/lockstep.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { QUICK_DISCOVERY, testWorker } from '../../../support/worker.ts';

const ID = 'the-job';
const DAY = 86_400;
const SCRIPTS = [CREATE, REGISTER, SNAPSHOT, START, SET_FIELDS, SET_RUN_FIELDS, SET_META, SHELVE, END, PROGRESS, STORE];
const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
/** The commands that name a key of the job, or its state. */
let sent: string[];

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  for (const script of SCRIPTS) await redis.command('SCRIPT', 'LOAD', script.lua);
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  sent = [];
  const own = [
    `celery-task-meta-${ID}`,
    keys.meta(ID),
    keys.record(ID),
    keys.pause(ID),
    keys.checkpoint(ID),
    keys.results(ID),
    ID,
  ];
  proxy.fail((command) => {
    if (command.some((word) => own.includes(word)))
      sent.push(SCRIPTS.find((script) => calls(script)(command))?.name ?? String(command[0]));
    return false;
  });
});

async function start(
  run: (task: TaskContext) => unknown = () => 1,
  settings = {},
  options: Partial<WorkerOptions> = {},
): Promise<Worker> {
  const app = new Celeriac('test', { brokerUrl: url, resultBackend: proxy.url, ...settings });
  app.configure({ logger: keepingLogger() });
  app.task('work', { bind: true, job: true }, (task) => run(task));
  const worker = testWorker(app, { concurrency: 4, ...options });
  await worker.start();
  return worker;
}

const meta = async () => JSON.parse(String(await redis.command('GET', keys.meta(ID)))) as Record<string, unknown>;
const field = (name: string) => redis.command('HGET', keys.record(ID), name);
const reaches = (status: string) =>
  until(status, async () => (await redis.command('ZSCORE', keys.index('status', status), ID)) !== null);
const RUN = ['job-start', 'job-end'];

/** Sends a job as Celery does, of which nothing is stored until a worker has it. */
async function send(options = {}): Promise<AsyncResult> {
  const result = await client.sendTask('work', { taskId: ID, queue: 'staged', ...options });
  const message = String(await redis.command('RPOP', 'staged'));
  await redis.command('LPUSH', 'celery', message.replace(/"lang": ?"js"/u, '"lang": "py"'));
  return result;
}

test.each([
  ['by default', {}, 'SUCCESS'],
  ['with events', { workerSendTaskEvents: true }, 'SUCCESS'],
  ['with extended results', { resultExtended: true }, 'SUCCESS'],
  ['with compressed results', { resultCompression: 'gzip' }, 'SUCCESS'],
  ['with an early ack', { taskAnnotations: { work: { acksLate: false } } }, 'SUCCESS'],
  ['if it ignores its result', { taskIgnoreResult: true }, 'PENDING'],
])('a job and its states are written twice, at its start and at its end, %s', async (_when, settings, state) => {
  await start(undefined, settings);
  await send({ expires: 3600, ignoreResult: state === 'PENDING' });
  await reaches('completed');
  expect(sent).toEqual(RUN);
  expect(await meta()).toMatchObject({ task_name: 'work', status: 'completed', started_at: await field('started_at') });
  expect([await field('unstored'), (await redis.command('EXISTS', `celery-task-meta-${ID}`)) === 1]).toEqual(
    state === 'PENDING' ? ['1', false] : [null, true],
  );
});

test('a job whose ETA has passed in its queue is written twice too', async () => {
  await start();
  await send({ eta: new Date(Date.now() - 1000) });
  await reaches('completed');
  expect(sent).toEqual(RUN);
});

test('a job that fails is written twice too, and its last progress is read', async () => {
  await start(() => Promise.reject(new Error('no')));
  await send();
  await reaches('failed');
  expect(sent).toEqual(['job-start', 'GET', 'job-end']);
  await expect(client.asyncResult(ID).get()).rejects.toThrow('no');
});

test('a worker need not read a job that its sender has registered', async () => {
  await client.task('work', { job: true }, () => 0).applyAsync({ taskId: ID });
  const { created_at } = await meta();
  await start();
  await reaches('completed');
  expect([sent, (await meta())['created_at']]).toEqual([RUN, created_at]);
});

test("a report of progress that the handler does not await does not overwrite the job's failure", async () => {
  const storing = proxy.hold('reply', calls(STORE));
  await start(async (task) => {
    void task.updateState({ state: 'FIRST' });
    const held = await storing;
    void task.updateState({ state: 'SECOND' });
    setImmediate(() => held.pass());
    throw new Error('no');
  });
  await send();
  await reaches('failed');
  expect([sent.at(-1), await client.asyncResult(ID).state()]).toEqual(['job-end', 'FAILURE']);
});

test('a job is registered before a receiver hears of it', async () => {
  const calls: string[][] = [];
  onCleanup(signals.taskReceived.connect(() => void calls.push([...sent])));
  await start();
  await send();
  await reaches('completed');
  expect(calls).toEqual([['job-register']]);
});

/** Starts a worker whose only slot is taken until `release` is called. */
async function startBusy(): Promise<{ worker: Worker; runs: string[]; release: () => void }> {
  const [gate, runs] = [Promise.withResolvers(), [] as string[]];
  const release = (): void => gate.resolve(undefined);
  const run = ({ request }: TaskContext) => (request.id === ID ? runs.push(ID) : gate.promise);
  const worker = await start(run, QUICK_DISCOVERY, { concurrency: 1 });
  onCleanup(release);
  await send({ taskId: 'other' });
  await until('the slot to be taken', () => worker.state.active.size === 1);
  return { worker, runs, release };
}

test.each([
  ['pauseJob', 'paused'],
  ['cancelJob', 'cancelled'],
] as const)('a job that waits for a slot is found, and obeys %s', async (action, status) => {
  const { runs, release } = await startBusy();
  await send();
  await reaches('pending');
  await autoClose(new JobManager(client))[action](ID);
  release();
  await until('the ack', async () => (await redis.command('EXISTS', 'unacked')) === 0);
  expect([runs, await meta()]).toEqual([[], expect.objectContaining({ task_name: 'work', status })]);
});

test('a job that is revoked just after its arrival is listed with its task', async () => {
  const { worker, release } = await startBusy();
  await send();
  await until('the arrival', () => worker.state.reserved.length === 1);
  worker.state.revoked.add(ID);
  release();
  await until('the ack', async () => (await redis.command('EXISTS', 'unacked')) === 0);
  expect(await meta()).toMatchObject({ task_name: 'work' });
});

test('a copy that is fetched with its job is dropped, although it gets a slot after the end', async () => {
  const { worker, runs, release } = await startBusy();
  await send();
  await send();
  await until('both to wait', () => worker.state.reserved.length === 2);
  release();
  await until('the acks', async () => (await redis.command('EXISTS', 'unacked')) === 0);
  expect(runs).toEqual([ID]);
});

test('a copy that waits for a slot while another worker completes its job is dropped', async () => {
  const { runs, release } = await startBusy();
  const gate = Promise.withResolvers();
  // The busy worker would stop prefetching once it had discovered a namesake, and for a while after a peer's first heartbeat.
  await start(() => gate.promise, { taskDefaultQueue: 'elsewhere' }, { nodename: 'other@h', withoutHeartbeat: true });
  await client.sendTask('work', { taskId: ID, queue: 'elsewhere' });
  await reaches('running');
  const reading = proxy.hold('reply', (command) => command[0] === 'HGET' && command.includes('outcome'));
  await send();
  (await reading).pass();
  gate.resolve(undefined);
  await reaches('completed');
  release();
  await until('the acks', async () => (await redis.command('EXISTS', 'unacked')) === 0);
  expect(runs).toEqual([]);
});

test.each([
  ['no pause flag needs no further call', '0', []],
  ['its pause flag, and has finished, reads whether it is cancelled', '1', ['progress', 'GET']],
])('a job that returns after it has seen %s', async (_what, flag, further) => {
  await start(async (task) => {
    await redis.command('SET', keys.pause(ID), flag);
    if (await task.job.isPauseAsked()) await task.checkpoint.clear();
  });
  await send();
  await reaches('completed');
  expect(sent).toEqual(['job-start', 'MGET', ...further, 'job-end']);
});

test('createJob makes two calls besides its send, and the worker only reads that job on arrival', async () => {
  const app = autoClose(new Celeriac('manager', { brokerUrl: url, resultBackend: proxy.url }));
  await autoClose(new JobManager(app)).createJob('work', { jobId: ID, userId: 'ann' });
  expect(sent.splice(0)).toEqual(['job-create', 'job-set-fields']);
  expect(await redis.command('ZRANGE', keys.index('user', 'ann'), 0, -1)).toEqual([ID]);
  await start();
  await reaches('completed');
  expect(sent).toEqual(['job-snapshot', ...RUN]);
});

test('a job with an ETA is registered in one call, which makes its keys outlast the wait', async () => {
  await redis.command('SET', keys.checkpoint(ID), '{}', 'EX', 60);
  await start();
  await send({ countdown: 30 * DAY });
  await reaches('scheduled');
  expect(sent).toEqual(['job-register']);
  for (const key of [keys.meta(ID), keys.record(ID), keys.checkpoint(ID)])
    expect(await redis.command('TTL', key)).toBeGreaterThan(30 * DAY);
});

const progressCalls = (count: number): string[] => Array.from({ length: count }, () => 'progress');
const stepRecord = async (index: number): Promise<unknown> =>
  JSON.parse(String(await redis.command('HGET', keys.results(ID), `celeriac:step:${index}`)));
const announces = (name: string) => (command: readonly string[]) =>
  calls(PROGRESS)(command) && command.some((word) => word.startsWith(`{"name":"${name}","state":"running"`));

/** A check for a pause counts for only a second, so a stall of this process would cost a step a further call. */
function stopClock(): void {
  const clock = jest.spyOn(performance, 'now').mockReturnValue(performance.now());
  onCleanup(() => clock.mockRestore());
}

test.each([
  ['one call if its function returns at once', (): unknown => 1, 1],
  ['two calls if its function waits', () => nextTurn(), 2],
])("in a job's first run, a step takes %s", async (_what, work, count) => {
  await start(async (task) => {
    for (const name of ['a', 'b', 'c']) await task.step(name, work);
  });
  stopClock();
  await send();
  await reaches('completed');
  await until('the ack', async () => (await redis.command('EXISTS', 'unacked')) === 0);
  expect(sent).toEqual(['job-start', ...progressCalls(3 * count), 'job-end']);
  expect(await redis.command('EXISTS', keys.checkpoint(ID), keys.results(ID))).toBe(0);
});

test('steps that run side by side share their calls, although their results pass in turn', async () => {
  await start((task) =>
    Promise.all(
      Array.from({ length: 10 }, async (_, branch) => {
        for (const name of ['a', 'b', 'c']) await task.step(`${name}${branch}`, () => 1);
      }),
    ),
  );
  stopClock();
  await send();
  await reaches('completed');
  expect(sent).toEqual(['job-start', ...progressCalls(3), 'job-end']);
});

test.each([
  ['at once', 1, () => undefined],
  ['after other work', 2, () => nextTurn()],
])('a step that follows another %s waits for Redis %i times', async (_when, count, between) => {
  const relay = await startLockstep(url);
  const app = new Celeriac('test', { brokerUrl: url, resultBackend: relay.url });
  app.configure({ logger: keepingLogger() });
  app.task('work', { bind: true, job: true }, async (task) => {
    const rounds: number[] = [];
    for (let n = 0; n < 9; n += 1) {
      const before = relay.rounds.length;
      await between();
      await task.step(`step ${n}`, () => nextTurn());
      rounds.push(relay.rounds.length - before);
    }
    return rounds;
  });
  await testWorker(app).start();
  const rounds = (await (await send()).get()) as number[];
  // The median, because the worker's periodic checks lengthen a few.
  expect(rounds.toSorted((a, b) => a - b)[4]).toBe(count);
});

test('a first run reads its journal if a value has come before it', async () => {
  await send();
  await redis.command('HSET', keys.results(ID), 'celeriac:value:early', '1');
  await start((task) => task.step('a', () => 1));
  await reaches('completed');
  expect(sent.filter((name) => name === 'progress')).toEqual(progressCalls(2));
});

test('a step shows as running while its function waits, and its result is stored before the handler gets it', async () => {
  const [release, seen] = [Promise.withResolvers(), [] as unknown[]];
  await start(async (task) => {
    await task.step('a', () => 1);
    seen.push(await task.step('b', () => release.promise.then(() => 2)));
  });
  await send();
  await until('the record', async () => (await stepRecord(1)) !== null);
  expect(await stepRecord(1)).toMatchObject({ name: 'b', state: 'running', attempts: 1 });
  // The reply to the record of the start may still be on its way.
  const storing = proxy.hold('reply', (command) => calls(PROGRESS)(command) && command.includes('celeriac:result:b'));
  release.resolve(undefined);
  const held = await storing;
  expect([seen, await redis.command('HGET', keys.results(ID), 'celeriac:result:b')]).toEqual([[], '2']);
  held.pass();
  await reaches('completed');
  expect(seen).toEqual([2]);
});

test("a late record of a step's start does not replace that of its end", async () => {
  const release = Promise.withResolvers();
  let late: readonly string[] = [];
  proxy.fail((command) => late.length === 0 && announces('b')(command) && (late = command).length > 0);
  await start(async (task) => {
    for (const name of ['a', 'b', 'c']) await task.step(name, () => nextTurn());
    await release.promise;
  });
  await send();
  await until(
    'the last step',
    async () => (await redis.command('HEXISTS', keys.results(ID), 'celeriac:result:c')) === 1,
  );
  const journal = () => client.backend().then(({ values }) => values.getFields(keys.results(ID)));
  const before = await journal();
  await redis.command(...(late as [string, ...string[]]));
  expect(await stepRecord(1)).toMatchObject({ name: 'b', state: 'completed', attempts: 1 });
  expect(await journal()).toEqual(before);
  release.resolve(undefined);
  await reaches('completed');
});

test("a job that is delivered again records each step's start before it calls the function", async () => {
  await send();
  await redis.command('LPUSH', 'celery', markRedelivered(String(await redis.command('RPOP', 'celery'))));
  await start((task) => task.step('a', () => 1));
  await reaches('completed');
  // The further call reads the job's start version.
  expect(sent.filter((name) => name === 'progress')).toEqual(['progress', ...progressCalls(2)]);
});

test('a step stays a part of its item if the record of its start is lost', async () => {
  let [item, failures]: [unknown, number] = [undefined, 0];
  proxy.fail((command) => announces('second')(command) && (failures += 1) === 1);
  await start((task) =>
    task.processWithCheckpoints([1], async () => {
      await task.step('first', () => 1);
      await task.step('second', () => nextTurn());
      item = await redis.command('HMGET', keys.results(ID), 'celeriac:item:first', 'celeriac:item:second');
    }),
  );
  await send();
  await reaches('completed');
  expect(item).toEqual([expect.any(String), (item as unknown[])[0]]);
});

test.each([
  ['during other work', (pause: () => Promise<unknown>) => pause()],
  ['while the handler blocks for long', () => blockWhilePausing()],
])('a pause that comes between two steps, %s, stops the job before the second', async (_when, between) => {
  const ran: string[] = [];
  await start(async (task) => {
    await task.step('a', () => 1);
    await between(() => redis.command('SET', keys.pause(ID), '1'));
    await task.step('b', () => ran.push('b'));
  });
  await send();
  await reaches('paused');
  expect(ran).toEqual([]);
});

/** Sends the pause flag on an open socket, and blocks for longer than a check for a pause counts. */
function blockWhilePausing(): void {
  void redis.command('SET', keys.pause(ID), '1');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1001);
}

test('a cancel that is confirmed before the result of a step is written stops the job, even if its revoke is lost', async () => {
  const ran: string[] = [];
  await start(async (task) => {
    await task.step('a', () => new JobManager(client).parts().then(({ store }) => store.cancel(ID)));
    await task.step('b', () => ran.push('b'));
  });
  await send();
  await reaches('cancelled');
  expect(ran).toEqual([]);
});

test.each([
  ['the pause flag', keys.pause(ID), '1'],
  ['the meta of an older manager', keys.legacyMeta(ID), '{"paused": true}'],
])('a step is neither recorded nor run after a pause through %s', async (_how, key, value) => {
  const ran: string[] = [];
  await start(async (task) => {
    await task.step('a', () => redis.command('SET', key, value));
    await task.step('b', () => ran.push('b'));
  });
  await send();
  await reaches('paused');
  expect(ran).toEqual([]);
  expect(await redis.command('HMGET', keys.results(ID), 'celeriac:steps', 'celeriac:step:1')).toEqual(['1', null]);
});

test("steps run if an older manager's meta asks for no pause", async () => {
  await redis.command('SET', keys.legacyMeta(ID), '{"paused": false}');
  await start(async (task) => (await task.step('a', () => 1)) + (await task.step('b', () => 2)));
  expect(await (await send()).get()).toBe(3);
});

test("another program's change of the meta costs one more call, and is kept", async () => {
  await start(async () => redis.command('SET', keys.meta(ID), JSON.stringify({ ...(await meta()), note: 'theirs' })));
  await send();
  await reaches('completed');
  expect(sent).toEqual([...RUN, 'job-end']);
  expect(await meta()).toMatchObject({ note: 'theirs', status: 'completed' });
});

test.each([
  ['paused', keys.pause(ID), '1'],
  ['paused', keys.legacyMeta(ID), '{"paused": true}'],
  ['cancelled', keys.meta(ID), '{"status": "cancelled"}'],
])('a job is %s instead of started if %s is written after its arrival', async (status, key, value) => {
  let runs = 0;
  await start(() => (runs += 1));
  const starting = proxy.hold('command', calls(START));
  await send();
  const held = await starting;
  await redis.command('SET', key, value);
  held.pass();
  await reaches(status);
  expect([runs, await field('started_at')]).toEqual([0, null]);
});

test.each([START, END])('a job runs once and completes if the reply to $name is lost', async (script) => {
  let runs = 0;
  await start(() => (runs += 1));
  const lost = proxy.lose('reply', calls(script));
  await send();
  await lost;
  await reaches('completed');
  await until('the ack', async () => (await redis.command('EXISTS', 'unacked')) === 0);
  expect([runs, await field('ended_as'), await field('instance')]).toEqual([1, 'completed', null]);
  expect(await meta()).toMatchObject({ status: 'completed', started_at: await field('started_at') });
});

test('a job that is acknowledged early does not take its own start for that of a copy if the reply is lost', async () => {
  await start(undefined, { taskAnnotations: { work: { acksLate: false } } });
  const lost = proxy.lose('reply', calls(START));
  await send();
  await lost;
  await reaches('completed');
});

test('a new call under the id of a job that has ended replaces its stored message', async () => {
  await start(() => Promise.reject(new Error('no')));
  for (const queued of ['first', 'second']) {
    await send({ headers: { queued } });
    await until('the message', async () => String(await field('message')).includes(queued));
    await reaches('failed');
  }
});

test('a stopping worker runs a job whose start Redis has recorded', async () => {
  const worker = await start();
  const starting = proxy.hold('reply', calls(START));
  await send();
  const held = await starting;
  const stopping = worker.stop();
  held.pass();
  await stopping;
  expect(await field('ended_as')).toBe('completed');
});

test('a stopping worker requeues a job whose start gets no reply', async () => {
  const worker = await start();
  const starting = proxy.hold('command', calls(START));
  await send();
  const held = await starting;
  const stopping = worker.stop();
  await until('the requeue', async () => (await redis.command('LLEN', 'celery')) === 1);
  held.cut();
  await stopping;
});

test('the index moves a job through every status', async () => {
  const { index } = new JobStore(redis, keys);
  for (const status of [...JOB_STATUSES, JOB_STATUSES[0]]) {
    await index.put([{ id: ID, createdMs: 1, status, jobType: null, userId: null, taskName: null }]);
    expect(await redis.command('KEYS', keys.index('status', '*'))).toEqual([keys.index('status', status)]);
  }
});
