/** The retry of a task that runs inside another one: an item's continues its map, and any other fails its caller. */
import { describe, expect, test } from '@jest/globals';
import { Celeriac, chain, type TaskContext, type TaskOptions } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { testWorker } from '../../support/worker.ts';

type Settings = { taskAlwaysEager?: boolean };

const server = useRedis();

/** The task `mail` calls `whenBusy` in the first runs for an address, as often as the address says: twice for `bob2`. */
async function openShop(whenBusy: (task: TaskContext) => unknown, options: TaskOptions = {}, settings: Settings = {}) {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger() });
  const runs: string[] = [];
  const ids = new Set<string>();
  const mail = app.task('mail', { ...options, bind: true, maxRetries: 2 }, async (task, to: string) => {
    runs.push(`${to}:${task.request.retries}`);
    ids.add(task.request.id);
    if (runs.filter((run) => run.startsWith(to)).length <= Number(to.at(-1))) await whenBusy(task);
    return to;
  });
  let orders = 0;
  const order = app.task('order', { autoretryFor: [Error] }, (to: string) => ((orders += 1), mail.run(to)));
  const callers = {
    order,
    job: app.task('job', { bind: true, job: true }, (task, to: string) => task.step('mail', () => order.run(to))),
    applies: app.task('applies', async (to: string) => (await mail.apply({ args: [to] })).get()),
    catches: app.task('catches', (to: string) => mail.run(to).catch(() => 'caught')),
  };
  if (settings.taskAlwaysEager !== true) await testWorker(app).start();
  return { app, mail, callers, runs, ids, orders: () => orders };
}

const retry = (task: TaskContext): unknown => task.retry({ countdown: 0 });
const snooze = (task: TaskContext): unknown => task.snooze(0);
const caughtRetry = (task: TaskContext): unknown => (async () => retry(task))().catch(() => undefined);

describe.each<[string, TaskOptions, Settings]>([
  ['in a worker', {}, {}],
  ['under a rate limit', { limits: { rate: '1000/s' } }, {}],
  ['in an eager call', {}, { taskAlwaysEager: true }],
])('a map %s', (_, options, settings) => {
  test.each<[string, (task: TaskContext) => unknown]>([
    ['retry', retry],
    ['retry with an error', (task) => task.retry({ countdown: 0, exc: new Error('busy') })],
    ['caught retry', caughtRetry],
  ])("continues from an item's %s, and counts each item's retries by themselves", async (_name, ask) => {
    const { mail, runs, ids } = await openShop(ask, options, settings);
    const result = await mail.map(['ann0', 'bob2', 'cy2', 'di0']).delay();
    expect(await result.get()).toEqual(['ann0', 'bob2', 'cy2', 'di0']);
    expect(runs).toEqual(['ann0:0', 'bob2:0', 'bob2:1', 'bob2:2', 'cy2:0', 'cy2:1', 'cy2:2', 'di0:0']);
    expect(ids.size).toBe(4);
  });

  test("fails when an item's retries are used up", async () => {
    const { mail, runs } = await openShop(retry, options, settings);
    await expect((await mail.map(['ann0', 'bob9', 'cy0']).delay()).get()).rejects.toThrow("Can't retry mail");
    expect(runs).toEqual(['ann0:0', 'bob9:0', 'bob9:1', 'bob9:2']);
  });

  test("does not count an item's snoozes", async () => {
    const { mail, runs } = await openShop(snooze, options, settings);
    expect(await (await mail.map(['ann0', 'bob3']).delay()).get()).toEqual(['ann0', 'bob3']);
    expect(runs).toEqual(['ann0:0', 'bob3:0', 'bob3:0', 'bob3:0', 'bob3:0']);
  });

  test("gives a retry's arguments to its item alone", async () => {
    const { mail } = await openShop((task) => task.retry({ countdown: 0, kwargs: { to: 'new0' } }), options, settings);
    const result = await mail.chunks([['ann0'], ['bob1'], ['cy0']], 3).applyAsync();
    expect(await result.get()).toEqual([['ann0', 'new0', 'cy0']]);
  });
});

test('the chain after a map whose item retries runs once, with all results', async () => {
  const { app, mail } = await openShop(retry);
  const next = app.signature('celery.accumulate');
  expect(await (await chain(mail.map(['ann0', 'bob1']), next).delay()).get()).toEqual([['ann0', 'bob1']]);
});

test.each([
  ['retry', 'order', retry],
  ['caught retry', 'order', caughtRetry],
  ['snooze', 'order', snooze],
  ['retry', 'job', retry],
  ['retry with arguments', 'job', (task: TaskContext) => task.retry({ args: ['ann0'] })],
] as const)('a %s inside run() fails the calling %s, with both names and no argument', async (_, caller, ask) => {
  const { callers, orders } = await openShop(ask);
  const error = await (await callers[caller].delay('private1')).get().catch(String);
  expect(error).toContain(`"mail" has asked for a retry inside "${caller}"`);
  expect(error).not.toContain('private');
  expect(orders()).toBe(1);
});

test.each([
  ['applies', 'bob2'],
  ['catches', 'caught'],
] as const)('a task that %s a task which retries succeeds', async (caller, expected) => {
  const { callers } = await openShop(retry);
  expect(await (await callers[caller].delay('bob2')).get()).toBe(expected);
});
