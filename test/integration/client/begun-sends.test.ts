/** A send takes its arguments at the call, and neither `close()` nor the end of a run cuts it off. */
import { describe, expect, test } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import { Celeriac, chain, chord, group, signals } from '../../../src/index.ts';
import { runTask } from '../../../src/testing/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();

function open(url: string, settings = {}) {
  const shop = openShop(url, settings);
  const saved: unknown[] = [];
  const save = shop.app.task('save', (rows: unknown) => void saved.push(rows));
  return { ...shop, saved, save, pass: shop.app.task('pass', () => null) };
}

function beforePublish(receiver: () => unknown): void {
  signals.beforeTaskPublish.connect(receiver);
  onCleanup(() => void signals.beforeTaskPublish.disconnect(receiver));
}

type Send = (shop: ReturnType<typeof open>, rows: number[]) => Promise<unknown>;

const CANVASES: [string, Send][] = [
  ['delay', ({ save }, rows) => save.delay(rows)],
  ['a signature', ({ save }, rows) => save.s(rows).applyAsync()],
  [
    'a chain with a chord',
    ({ save, pass }, rows) => chain(pass.si(), group(pass.si(), pass.si()), save.si(rows)).delay(),
  ],
  ["a chord's header", ({ save, pass }, rows) => chord([pass.si(), save.si(rows)], pass.si()).applyAsync()],
  ["a chord's body", ({ save, pass }, rows) => chord([pass.si()], save.si(rows)).applyAsync()],
  ["a chord's own arguments", ({ save, pass }, rows) => chord([save.s()], pass.si()).applyAsync({ args: [rows] })],
  [
    'a large group',
    ({ save, pass }, rows) => group([...Array.from({ length: 200 }, () => pass.si()), save.si(rows)]).delay(),
  ],
];
const SENDS: [string, Send][] = [
  ...CANVASES,
  ['sendTask', ({ app }, rows) => app.sendTask('save', { kwargs: { rows } })],
  ['a remote task', ({ app }, rows) => app.remote('save').applyAsync({ args: [rows] })],
  ['chunks', ({ save }, rows) => save.chunks([[rows]], 1).applyAsync()],
  ['a debounced call', ({ save }, rows) => save.applyAsync({ args: [rows], debounce: { key: 'a', wait: 0.01 } })],
  ['createJob', ({ jobs, save }, rows) => jobs.createJob(save, { args: [rows] })],
  ['a call with a slow signal receiver', ({ save }, rows) => (beforePublish(() => setImmediate()), save.delay(rows))],
];

test.each(SENDS)('%s arrives as it was made, although the caller changes it and closes the app', async (_, send) => {
  const url = server.freshDb();
  const [sender, worker, rows] = [open(url), open(url), [1, 2]];
  void send(sender, rows);
  rows.length = 0;
  await sender.app.close();
  expect(sender.lines).toEqual([]);
  expect(await worker.app.broker.command('EXISTS', 'celery', 'unacked')).toBeGreaterThan(0);
  await worker.start();
  await until('the task has run', () => worker.saved.length > 0);
  expect(worker.saved).toEqual([[1, 2]]);
});

test.each(CANVASES)(
  'in eager mode, %s takes its arguments at the call, and ends before its sender',
  async (_, send) => {
    const shop = open(server.freshDb(), { taskAlwaysEager: true });
    const sender = shop.app.task('sender', () => {
      const rows = [1, 2];
      void send(shop, rows);
      rows.length = 0;
    });
    await sender.delay();
    expect(shop.saved).toEqual([[1, 2]]);
  },
);

test.each(['replace', 'call'] as const)("a job's %s takes its arguments at the call", async (method) => {
  const { app, save, saved, start } = open(server.freshDb());
  const job = app.task('job', { bind: true, job: true }, (task) => {
    const rows = [1, 2];
    const sending = method === 'call' ? task.call('save', save.s(rows)) : task.replace(save.s(rows));
    rows.length = 0;
    return sending;
  });
  await start();
  await resultOf(job.delay());
  expect(saved).toEqual([[1, 2]]);
});

test('a canvas that is sent again takes the arguments as they are then', async () => {
  const { save, pass, saved, start } = open(server.freshDb());
  const rows = [1];
  const canvas = chord([pass.si()], save.si(rows));
  await start();
  await resultOf(canvas.applyAsync());
  rows.push(2);
  await resultOf(canvas.applyAsync());
  expect(saved).toEqual([[1], [1, 2]]);
});

test('runTask records the sends that the handler has not awaited, and logs a failed one', async () => {
  const { app, save, pass } = open(server.freshDb());
  const sender = app.task('sender', () => {
    void chord([save.si([1])], pass.si()).applyAsync();
    void save.delay(() => 'a function');
  });
  const { outcome, sent, logs } = await runTask(sender);
  expect([outcome.kind, sent.map(({ name }) => name)]).toEqual(['success', ['save']]);
  expect(logs).toMatchObject([{ level: 'error', message: 'A send of save that was not awaited has failed' }]);
});

describe('a failed send', () => {
  test.each(SENDS)('by %s is logged once if it is not awaited', async (_, send) => {
    const shop = open(server.freshDb());
    void send(shop, [Symbol('unserializable') as never]);
    await until('the error is logged', () => shop.lines.length > 0);
    await shop.app.close();
    expect(shop.lines).toEqual([expect.stringMatching(/^ERROR A send of .* that was not awaited has failed/u)]);
  });

  test('is not logged if it is awaited, caught or returned', async () => {
    const { save, lines } = open(server.freshDb());
    const send = (): Promise<unknown> => save.applyAsync({ countdwn: 1 } as never);
    const outcomes = await Promise.allSettled([send(), (async () => send())(), Promise.resolve().then(send)]);
    await setImmediate();
    expect([outcomes.map(({ status }) => status), lines]).toEqual([['rejected', 'rejected', 'rejected'], []]);
  });
});

test('a send that begins while the app closes arrives', async () => {
  const { app, save } = open(server.freshDb());
  await Promise.all([app.close(), save.delay([])]);
  expect(await app.broker.command('LLEN', 'celery')).toBe(1);
});

test('close() gives up on a send that stalls, and warns of it once', async () => {
  const { app, save, lines } = open(server.freshDb());
  beforePublish(() => new Promise(() => undefined));
  void save.delay([]);
  await app.close();
  await app.close();
  expect(lines).toEqual([expect.stringContaining('The app closes while it is still sending')]);
});

test('a cold stop does not wait for the send of a task that it has requeued', async () => {
  const url = server.freshDb();
  const { app, save, lines } = open(url);
  await app.task('order', { acksLate: true }, () => save.delay([])).delay();
  const begun = Promise.withResolvers<undefined>();
  beforePublish(() => (begun.resolve(undefined), new Promise(() => undefined)));
  const worker = testWorker(app);
  await worker.start();
  await begun.promise;
  await worker.stop('cold');
  expect(lines.filter((line) => line.includes('still sending'))).toEqual([]);
  expect(await autoClose(new Celeriac('client', { brokerUrl: url })).broker.command('LLEN', 'celery')).toBe(1);
});
