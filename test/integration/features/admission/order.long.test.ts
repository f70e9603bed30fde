/** The order of `keepOrder` tasks on several workers, with races forced by a proxy, and with tasks that continue. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { TAKE } from '../../../../src/broker/fetching/scripts.ts';
import { DROP_WAIT_LISTS, PARK } from '../../../../src/broker/holding/scripts.ts';
import { Celeriac, JobManager, type AsyncResult } from '../../../../src/index.ts';
import { ADMIT, START_WAITING } from '../../../../src/features/admission/limits/scripts.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import type { Worker, WorkerOptions } from '../../../../src/app/worker.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { calls, popsFrom, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const CLI = join(import.meta.dirname, '..', '..', '..', '..', 'dist', 'cli', 'main.js');
const limits = { name: 'docs', concurrency: 1, by: 'doc', keepOrder: true };
const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
let workers: Worker[];
let starts: string[];
let gates: Map<string, PromiseWithResolvers<undefined>>;

beforeEach(async () => {
  url = server.freshDb();
  [redis, proxy] = [testPort(url), await Proxy.start(url)];
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  [workers, starts] = [[], []];
  gates = new Map();
  for (const { lua } of [ADMIT, PARK, START_WAITING, TAKE]) await redis.command('SCRIPT', 'LOAD', lua);
});
afterEach(() => {
  for (const gate of gates.values()) gate.resolve(undefined);
});

async function note(label: string): Promise<void> {
  starts.push(label);
  await gates.get(label)?.promise;
}

async function start(brokerUrl = url, settings: object = {}, options: Partial<WorkerOptions> = {}): Promise<Worker> {
  const app = new Celeriac('test', { brokerUrl, resultBackend: url, celeriacRecoveryInterval: 0.2, ...settings });
  app.configure({ logger: keepingLogger() });
  app.task('plain', (label: string) => note(label));
  app.task('slow', { rateLimit: '1/h' }, (label: string) => note(label));
  app.task('change', { limits }, (label: string, doc: string) => note(label).then(() => doc));
  app.task('paced', { limits, rateLimit: '40/s' }, (label: string, doc: string) => note(label).then(() => doc));
  app.task('retries', { bind: true, limits }, async (task, label: string, doc: string) => {
    await note(label);
    throw task.retry({ countdown: 3600, args: [label, doc] });
  });
  app.task('replaces', { bind: true, limits }, async (task, label: string, doc: string, nextDoc: string) => {
    await note(label);
    try {
      return await task.replace(app.signature('change', { args: [`${label}+`, nextDoc] }));
    } finally {
      await gates.get(`${doc} replaced`)?.promise;
    }
  });
  app.task('moves', { bind: true, limits }, async (task, label: string, doc: string) => {
    await note(label);
    try {
      return await task.replace(app.signature('change', { args: [`${label}+`, doc] }).set({ queue: 'other' }));
    } finally {
      await gates.get(`${doc} replaced`)?.promise;
    }
  });
  app.task('job', { bind: true, job: true, limits }, async (task, label: string, doc: string) => {
    await note(label);
    await task.pausePoint({ doc });
  });
  const worker = testWorker(app, {
    nodename: `w${workers.length}@h`,
    concurrency: 4,
    queues: app.queues.select({ include: ['celery', 'other'], nodename: 'w@h' }),
    ...options,
  });
  workers.push(worker);
  await worker.start();
  return worker;
}

const send = (task: string, label: string, ...rest: string[]): Promise<AsyncResult> =>
  client.sendTask(task, {
    args: [label, ...(rest.length === 0 && task !== 'plain' && task !== 'slow' ? ['d'] : rest)],
  });
const close = (label: string): (() => void) => {
  gates.set(label, Promise.withResolvers());
  return () => gates.get(label)?.resolve(undefined);
};
const untilStarts = (count: number): Promise<void> => until(`${count} starts`, () => starts.length >= count);
const waitingCount = (): Promise<unknown> => redis.command('ZCARD', 'celeriac:waiting:celery');
const untilWaiting = (count: number): Promise<void> =>
  until(`${count} to wait`, async () => (await waitingCount()) === count);
const isRetained = async (id: string): Promise<boolean> => (await redis.command('HEXISTS', 'celeriac:kept', id)) === 1;
const waitsFor = async ({ id }: { id: string }) => (await client.why(id, { timeout: 0.5 })).waitsFor;

describe('keepOrder tasks start in order', () => {
  test("if the reply to one worker's blocking pop is delayed", async () => {
    const waiting = proxy.hold('command', popsFrom('celery'));
    await start(proxy.url);
    (await waiting).pass();
    const popped = proxy.hold('reply', popsFrom('celery'));
    await send('change', '1');
    const late = await popped;
    await send('change', '2');
    await start();
    await untilStarts(2);
    late.pass();
    expect(starts).toEqual(['1', '2']);
  });

  test('if one worker is slow to ask the limit for permission to start, and plain tasks do not wait for that worker', async () => {
    const asked = proxy.hold('command', calls(ADMIT));
    // The slow worker has free slots, so its blocking pop could take the plain task.
    const popping = proxy.hold('command', popsFrom('celery'));
    await send('change', '1');
    const starting = start(proxy.url);
    const late = await asked;
    await start();
    const second = await send('change', '2');
    await send('plain', 'plain');
    await Promise.all([untilWaiting(1), untilStarts(1)]);
    const report = await client.why(second.id, { timeout: 0.5 });
    expect([starts, report.place, report.waitsFor]).toEqual([
      ['plain'],
      'limited',
      expect.objectContaining({ kind: 'limit', reason: 'unsorted' }),
    ]);
    late.pass();
    (await popping).pass();
    await Promise.all([starting, untilStarts(3)]);
    expect(starts).toEqual(['plain', '1', '2']);
  });

  test.each([TAKE, ADMIT, START_WAITING].map((script) => [script.name, script] as const))(
    'if a reply of the script %s is lost',
    async (_, script) => {
      const labels = ['1', '2', '3', '4', '5', '6'];
      for (const label of labels) await send('change', label);
      const hasWork = (reply?: Buffer): boolean => script === ADMIT || reply?.includes('celeriac_position') === true;
      const lost = proxy.lose('reply', (command, reply) => calls(script)(command) && hasWork(reply));
      await start(proxy.url, { celeriacLeaseSeconds: 2 });
      await lost;
      await start();
      await untilStarts(6);
      expect(starts).toEqual(labels);
    },
  );

  test('under a rateLimit, on two workers', async () => {
    await Promise.all([start(), start()]);
    const labels = Array.from({ length: 40 }, (_, i) => String(i));
    const sentAt = performance.now();
    for (const label of labels) await send('paced', label, `d${Number(label) % 2}`);
    await untilStarts(40);
    // Each worker starts one task at once, and then one every 25 ms.
    expect(performance.now() - sentAt).toBeGreaterThan(19 * 25 - 5);
    for (const doc of [0, 1]) {
      const isOfDoc = (label: string): boolean => Number(label) % 2 === doc;
      expect(starts.filter(isOfDoc)).toEqual(labels.filter(isOfDoc));
    }
  });

  test('if keepOrder is set on their queue', async () => {
    const settings = { celeriacQueueLimits: { celery: { concurrency: 1, keepOrder: true } } };
    await start(proxy.url, settings);
    const asked = proxy.hold('command', calls(ADMIT));
    await send('plain', '1');
    const late = await asked;
    await start(url, settings);
    await send('plain', '2');
    await untilWaiting(1);
    late.pass();
    await untilStarts(2);
    expect(starts).toEqual(['1', '2']);
  });
});

describe('a keepOrder task with an ETA is ordered by its due time', () => {
  /** Sends messages that are due shortly, but only after a worker has taken them. Returns their ETA. */
  /** Allows a second for each message, because a busy machine must park them all before the ETA. */
  async function sendDelayed(...labels: string[]): Promise<number> {
    const eta = Date.now() + 1000 * labels.length;
    for (const label of labels) await client.sendTask('change', { args: [label, 'd'], eta: new Date(eta) });
    return eta;
  }
  const untilParked = (count: number): Promise<void> =>
    until(`${count} to be parked`, async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === count);
  const untilDue = (eta: number): Promise<void> => until('the ETA', () => Date.now() > eta + 1);

  test('relative to tasks that workers take before and after that time', async () => {
    await start();
    const open = close('first');
    await send('change', 'first');
    await client.sendTask('change', { args: ['far', 'd'], countdown: 3600 });
    const eta = await sendDelayed('delayed');
    await send('change', 'before');
    await untilDue(eta);
    await send('change', 'after');
    await untilWaiting(3);
    open();
    await untilStarts(4);
    expect(starts).toEqual(['first', 'before', 'delayed', 'after']);
  });

  test('and then by queue order, if several have the same ETA', async () => {
    await Promise.all([start(), start()]);
    const labels = Array.from({ length: 12 }, (_, i) => String(i));
    await sendDelayed(...labels);
    await untilStarts(labels.length);
    expect(starts).toEqual(labels);
  });

  test('while all workers are too busy to take it', async () => {
    await start(url, {}, { concurrency: 1, prefetchMultiplier: 1 });
    const eta = await sendDelayed('1', '2', '3');
    await untilParked(3);
    const open = close('busy');
    await send('plain', 'busy');
    await untilStarts(1);
    await untilDue(eta);
    await send('change', '4');
    open();
    await untilStarts(5);
    expect(starts.filter((label) => label !== 'busy')).toEqual(['1', '2', '3', '4']);
  });

  test('while its queue is paused', async () => {
    await start(url, {}, { concurrency: 1 });
    const eta = await sendDelayed('1', '2', '3');
    await untilParked(3);
    await client.control.pauseQueue('celery');
    await untilDue(eta);
    await send('change', '4');
    await client.control.resumeQueue('celery');
    await untilStarts(4);
    expect(starts).toEqual(['1', '2', '3', '4']);
  });

  test('while the worker that fetched it has not yet stored it as delayed', async () => {
    await start(proxy.url);
    const parking = proxy.hold('command', calls(PARK));
    const eta = await sendDelayed('1');
    const late = await parking;
    await start();
    await untilDue(eta);
    await send('change', '2');
    await until('it to wait or start', async () => starts.length > 0 || (await waitingCount()) === 1);
    late.pass();
    await untilStarts(2);
    expect(starts).toEqual(['1', '2']);
  });

  test('while no worker runs', async () => {
    const first = await start();
    const eta = await sendDelayed('1', '2', '3', '4', '5');
    await untilParked(5);
    await first.stop();
    await untilDue(eta);
    await send('change', '6');
    await start(url, {}, { concurrency: 1, prefetchMultiplier: 1 });
    await untilStarts(6);
    expect(starts).toEqual(['1', '2', '3', '4', '5', '6']);
  });
});

test('malformed, expired and keyless messages do not block keepOrder tasks, and the dead letter keeps the original text', async () => {
  const malformed = '{"headers": {"task": "change"}, "body": ';
  await redis.command('LPUSH', 'celery', malformed);
  await client.sendTask('change', { args: ['expired', 'd'], expires: new Date(Date.now() - 1000) });
  close('no key');
  await client.sendTask('change', { args: ['no key', null] });
  await send('change', 'valid');
  await start(url, { celeriacRecoveryInterval: 3600, taskAcksLate: true });
  await untilStarts(2);
  expect(starts.toSorted()).toEqual(['no key', 'valid']);
  await until('the dead letter', async () => (await redis.command('XLEN', 'celeriac:quarantine')) === 1);
  const [[, fields]] = (await redis.command('XRANGE', 'celeriac:quarantine', '-', '+')) as [[string, string[]]];
  expect(fields).toContain(malformed);
});

describe('the replacement of a keepOrder task', () => {
  test.each(['after', 'before'])(
    'with the same key runs ahead of the waiting tasks, if it arrives %s the task ends',
    async (when) => {
      await start();
      const [open, end] = [close('a'), close('d replaced')];
      await send('replaces', 'a', 'd', 'd');
      for (const label of ['b', 'c']) await send('change', label);
      await untilWaiting(2);
      if (when === 'after') await client.control.pauseQueue('celery');
      open();
      if (when === 'before') await untilWaiting(3);
      end();
      if (when === 'after') {
        await until('the permit to be retained', async () => (await redis.command('HLEN', 'celeriac:kept')) === 1);
        await client.control.resumeQueue('celery');
      }
      await untilStarts(4);
      expect([starts, await redis.command('HLEN', 'celeriac:kept')]).toEqual([['a', 'a+', 'b', 'c'], 0]);
    },
  );

  test.each([
    ['a limit', {}],
    ['fairBy and a limit of its queue', { celeriacQueueLimits: { other: { fairBy: 'doc', concurrency: 2 } } }],
  ])('in another queue runs before waiting tasks under %s, if it arrives before the task ends', async (_, settings) => {
    await start(url, settings);
    const [open, end] = [close('a'), close('d replaced')];
    await send('moves', 'a');
    await send('change', 'b');
    await untilWaiting(1);
    open();
    await until('it to wait', async () => (await redis.command('ZCARD', 'celeriac:waiting:other')) === 1);
    end();
    await untilStarts(3);
    expect([starts, await redis.command('HLEN', 'celeriac:kept')]).toEqual([['a', 'a+', 'b'], 0]);
  });

  test("with a different key waits behind that key's tasks, and unblocks the old key", async () => {
    await start();
    const open = close('e1');
    for (const label of ['e1', 'e2']) await send('change', label, 'e');
    await send('replaces', 'a', 'd', 'e');
    await send('change', 'b');
    await Promise.all([untilStarts(3), untilWaiting(2)]);
    open();
    await untilStarts(5);
    expect(starts.slice(2)).toEqual(['b', 'e2', 'a+']);
  });
});

test.each([
  ['resumeJob', ['job', 'job', 'next']],
  ['restartJob', ['job', 'next', 'job']],
  ['cancelJob', ['job', 'next']],
] as const)('a paused keepOrder job blocks later tasks of its key until %s is called', async (action, expected) => {
  await start();
  const manager = autoClose(new JobManager(client));
  const open = close('job');
  const id = await manager.createJob('job', { args: ['job', 'd'] });
  await untilStarts(1);
  const next = await send('change', 'next');
  await manager.pauseJob(id);
  open();
  await until('the permit to be retained', () => isRetained(id));
  const check = async (): Promise<unknown> => redis.command('ZADD', 'celeriac:kept-checks', 'XX', 0, id);
  await check();
  await until('it to be checked', async () => (await redis.command('ZSCORE', 'celeriac:kept-checks', id)) !== '0');
  expect(await waitsFor(next)).toMatchObject({ running: 0, reserved: 1, holders: [{ taskId: id, state: 'reserved' }] });
  expect(starts).toEqual(['job']);
  await manager[action](id);
  await check();
  await untilStarts(expected.length);
  expect(starts).toEqual(expected);
});

describe('a keepOrder job that is paused while it waits for its limit', () => {
  let manager: JobManager;
  let open: () => void;
  let id: string;
  let next: AsyncResult;
  // A manager that does not know the task only withdraws the pause, and sends no new message.
  const managerOf = (app: Celeriac): JobManager => {
    app.task('job', { job: true }, (label: string, doc: string) => [label, doc]);
    return autoClose(new JobManager(app));
  };
  beforeEach(async () => {
    await start();
    manager = managerOf(client);
    open = close('first');
    await send('change', 'first');
    id = await manager.createJob('job', { args: ['job', 'd'] });
    next = await send('change', 'next');
    await untilWaiting(2);
    await manager.pauseJob(id);
  });

  test('keeps its position among the waiting tasks after each resume, and is counted once', async () => {
    for (let resumes = 0; resumes < 2; resumes += 1) {
      if (resumes > 0) await manager.pauseJob(id);
      const old = id;
      id = await manager.resumeJob(old);
      expect(id).not.toBe(old);
      await until('it to wait', async () => (await client.why(id, { timeout: 0.5 })).place === 'limited');
    }
    const ahead = await Promise.all([id, next.id].map(async (each) => (await client.why(each)).ahead));
    open();
    await untilStarts(3);
    expect([ahead, starts]).toEqual([
      [0, 1],
      ['first', 'job', 'next'],
    ]);
  });

  test('keeps its position among the waiting tasks if it could start before its resume message arrives', async () => {
    const sent = proxy.hold('command', (command) => String(command).includes('delivery_tag'));
    const slowClient = autoClose(new Celeriac('slow', { brokerUrl: proxy.url, resultBackend: url }));
    const slowManager = managerOf(slowClient);
    const resumed = slowManager.resumeJob(id);
    const late = await sent;
    open();
    await until('the old message to be dropped', async () => starts.length > 1 || (await isRetained(id)));
    late.pass();
    await Promise.all([resumed, untilStarts(3)]);
    expect(starts).toEqual(['first', 'job', 'next']);
  });

  test('loses its position among the waiting tasks immediately if it is restarted', async () => {
    await manager.restartJob(id);
    await untilWaiting(3);
    const nextEnds = close('next');
    open();
    await until('the old message to be dropped', async () => starts.length > 1 || (await isRetained(id)));
    expect(starts).toEqual(['first', 'next']);
    nextEnds();
    await untilStarts(3);
  });
});

test('a later keepOrder task on a second worker does not overtake a map with the same key', async () => {
  await start(proxy.url);
  const open = close('1');
  await send('change', '1');
  await untilStarts(1);
  const asked = proxy.hold('command', calls(ADMIT));
  const it = ['2', '3'].map((label) => [label, 'd']);
  await client.sendTask('celery.starmap', {
    kwargs: { task: { task: 'change', args: [], kwargs: {}, options: {} }, it },
  });
  const late = await asked;
  await start();
  await send('change', '4');
  await untilWaiting(1);
  open();
  late.pass();
  await untilStarts(4);
  expect(starts).toEqual(['1', '2', '3', '4']);
});

test('why and inspect limits do not count calls that a debounce has replaced', async () => {
  await start();
  close('first');
  const first = await send('change', 'first');
  for (const label of ['1', '2', '3']) {
    await client.sendTask('change', { args: [label, 'd'], debounce: { key: 'k', wait: 0.01 } });
    await untilWaiting(1);
  }
  const last = await send('change', 'last');
  await untilWaiting(2);
  expect(await client.why(last.id)).toMatchObject({ ahead: 1, advice: `Look at that task: celeriac why ${first.id}` });
  const reply = await client.control.inspect({ destination: ['w0@h'], timeout: 10 }).request('limits');
  expect(reply).toMatchObject({ 'w0@h': { docs: { waiting: { d: 2 } } } });
});

test('without keepOrder, a task stays first among those waiting for a limit if the Redis reply that started it is lost', async () => {
  // The permit in the lost reply is released after two checks, whose interval depends on the lease.
  await start(proxy.url, { celeriacLeaseSeconds: 6, celeriacQueueLimits: { celery: { concurrency: 1 } } });
  const open = close('first');
  await send('plain', 'first');
  await untilStarts(1);
  const { id } = await send('plain', 'second');
  await untilWaiting(1);
  await send('plain', 'third');
  await untilWaiting(2);
  const lost = proxy.lose('reply', (command, reply) => calls(START_WAITING)(command) && reply?.includes(id) === true);
  open();
  await lost;
  await untilStarts(3);
  expect(starts).toEqual(['first', 'second', 'third']);
});

test.each([
  ['has requeued', false],
  ['has requeued before it was killed and run again', true],
])('tasks that `celeriac recover` %s are counted once when they wait again', async (_how, isKilled) => {
  const first = await start();
  await send('retries', 'holder');
  const { id } = await send('change', 'one');
  await send('change', 'two');
  await untilWaiting(2);
  await first.stop();
  if (isKilled) {
    const dropping = proxy.hold('command', calls(DROP_WAIT_LISTS));
    const killed = execFile(process.execPath, [CLI, '-b', proxy.url, 'recover']);
    const held = await dropping;
    killed.kill('SIGKILL');
    await once(killed, 'exit');
    held.cut();
  }
  await promisify(execFile)(process.execPath, [CLI, '-b', url, 'recover']);
  expect(await waitingCount()).toBe(0);
  await start();
  await untilWaiting(2);
  const reply = await client.control.inspect({ destination: ['w1@h'], timeout: 10 }).request('limits');
  expect(reply).toMatchObject({ 'w1@h': { docs: { waiting: { d: 2 } } } });
  expect(await client.why(id, { timeout: 10 })).toMatchObject({ ahead: 0 });
});

test('why does not report an unresponsive worker as alive just because its lease is valid', async () => {
  await start(proxy.url, { taskAcksLate: true, taskTrackStarted: true });
  close('first');
  const { id } = await send('change', 'first');
  await untilStarts(1);
  proxy.refuse(true);
  const { worker, summary, advice } = await client.why(id, { timeout: 0.2 });
  proxy.refuse(false);
  expect(worker).toEqual({ name: 'w0@h', isAlive: null });
  expect(summary).toContain('was started by worker w0@h, which does not reply');
  expect(advice).toMatch(/^Check that worker/u);
});

describe('tasks that wait for a limit', () => {
  test.each([1, 2])(
    "tasks that wait for a rateLimit use none of their queue's %i concurrency slots",
    async (concurrency) => {
      await start(url, { celeriacQueueLimits: { celery: { concurrency } } });
      const opens = ['x', 'y'].slice(0, concurrency).map((label) => [label, close(label)] as const);
      for (const [label] of opens) await send('plain', label);
      // These first wait for the queue's limit, in front of the plain task.
      const slow = [];
      for (let i = 0; i < 150; i += 1) slow.push(await send('slow', `slow ${i}`));
      await send('plain', 'plain');
      await untilWaiting(151);
      for (const [, open] of opens) open();
      await until('the plain task to start', () => starts.includes('plain'));
      expect(starts.slice(concurrency).toSorted()).toEqual(['plain', 'slow 0']);
      expect(await waitsFor(slow[1] as AsyncResult)).toMatchObject({ kind: 'limit', reason: 'token' });
    },
  );

  test('why reports that a prefetched task waits for its rateLimit, not for a worker slot', async () => {
    await start();
    await send('slow', 'first');
    const second = await send('slow', 'second');
    await until('it to be received', () => workers[0]?.rateLimits.size === 1);
    expect(await waitsFor(second)).toMatchObject({ kind: 'limit', reason: 'token', name: 'rateLimit/slow' });
  });

  test('why reports that a task that is still queued waits for its rateLimit', async () => {
    await start();
    const slow = [];
    for (let i = 0; i < 20; i += 1) slow.push(await send('slow', `slow ${i}`));
    await untilStarts(1);
    const { id } = slow.at(-1) as AsyncResult;
    await until('it to be in the queue', async () => (await client.why(id)).place === 'queued');
    expect(await waitsFor({ id })).toMatchObject({ kind: 'limit', reason: 'token', name: 'rateLimit/slow' });
  });

  test.each([
    ['a rateLimit', { concurrency: 100 }, 'token', 'rate_limit', { task_name: 'slow', rate_limit: 0 }],
    ['a shared rate', { rate: '1/h' }, 'permit', 'limit', { name: 'queue/other', what: 'rate', value: '1000/s' }],
  ])(
    'why reports busy worker slots instead of %s once that limit is lifted',
    async (_, other, reason, command, args) => {
      await start(url, { celeriacQueueLimits: { other } });
      const sendToOther = (label: string): Promise<AsyncResult> =>
        client.sendTask(reason === 'token' ? 'slow' : 'plain', { args: [label], queue: 'other' });
      await (await sendToOther('first')).get();
      const second = await sendToOther('second');
      await until('it to wait', async () => (await client.why(second.id)).place === 'limited');
      for (const label of ['a', 'b', 'c', 'd']) {
        close(label);
        await send('plain', label);
      }
      await untilStarts(5);
      expect(await waitsFor(second)).toMatchObject({ kind: 'limit', reason });
      await client.control.broadcast(command, args, { reply: true, limit: 1, timeout: 60 });
      await until('why to name the slots', async () => (await waitsFor(second))?.kind === 'slot');
      expect(starts).not.toContain('second');
    },
  );

  test('why reports a concurrency limit that filled up while the task waited for its rateLimit', async () => {
    await start(url, { celeriacQueueLimits: { other: { concurrency: 1 } } });
    await (await client.sendTask('slow', { args: ['first'], queue: 'other' })).get();
    const second = await client.sendTask('slow', { args: ['second'], queue: 'other' });
    await until('it to wait', async () => (await client.why(second.id)).place === 'limited');
    close('holder');
    const holder = await client.sendTask('plain', { args: ['holder'], queue: 'other' });
    await untilStarts(2);
    const holders = [{ taskId: holder.id, state: 'running' }];
    expect(await waitsFor(second)).toMatchObject({ kind: 'limit', reason: 'permit', name: 'queue/other', holders });
  });

  test('why and inspect limits name the task for which a slot of the limit is reserved', async () => {
    await start();
    const retried = await send('retries', 'retried');
    const behind = await send('change', 'behind');
    close('running');
    const running = await send('change', 'running', 'e');
    await Promise.all([untilStarts(2), untilWaiting(1)]);
    await until('the permit to be retained', async () => (await redis.command('HLEN', 'celeriac:kept')) === 1);
    const { summary, advice } = await client.why(behind.id, { timeout: 0.5 });
    expect(summary).toContain(`limit "docs" of key "d" (0 of 1 running, 1 reserved for task ${retried.id})`);
    expect(advice).toBe(`Look at that task: celeriac why ${retried.id}`);
    const reply = await client.control.inspect({ destination: ['w0@h'], timeout: 10 }).request('limits');
    expect(reply).toMatchObject({
      'w0@h': {
        docs: {
          running: { e: 1 },
          reserved: { d: 1 },
          waiting: { d: 1 },
          holders: { d: [{ id: retried.id, state: 'reserved' }], e: [{ id: running.id, state: 'running' }] },
        },
      },
    });
  });
});
