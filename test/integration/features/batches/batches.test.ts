/** Batches with the other features, on one worker. test/interop/features has the other pools. */
import { beforeAll, expect, test as unscopedTest } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import { z } from 'zod';
import { Celeriac, chord, findCurrentTask, xmap, type AsyncResult } from '../../../../src/index.ts';
import { useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const redis = useRedis();
const app = new Celeriac('shop', { celeriacScopeHeaders: ['tenant'], celeriacPassedHeaders: ['request_id'] });
const lines: string[] = [];
const started = new Set<string>();
const ofMiddleware = new AsyncLocalStorage<string>();
app.use(({ request: { id } }, next) => {
  started.add(id);
  return ofMiddleware.run(id, next);
});

/** A batched call needs a scope. */
const test = (name: string, body: () => Promise<void> | void): void =>
  unscopedTest(name, () => app.withScope({ tenant: null }, body));

const PAIRS = { size: 2, wait: 3600 };
const args = z.object({ text: z.string(), shopId: z.number().nullable().default(1) });
const join = app.batch('join', { ...PAIRS, args, by: 'shopId' }, (items) => {
  const texts = items.map(({ text }) => text).sort();
  return () => findCurrentTask()?.name ?? ofMiddleware.getStore() ?? texts.join('');
});
const flaky = app.batch(
  'flaky',
  { size: 30, wait: 0.05, autoretryFor: [RangeError], defaultRetryDelay: 0, maxRetries: 1 },
  (calls: [failures: number][], { requests }) =>
    (call) => {
      const retries = Number(requests[calls.indexOf(call)]?.retries);
      return retries < call[0] ? new RangeError('not yet') : retries;
    },
);
const gate = Promise.withResolvers<null>();
const gated = app.batch('gated', { ...PAIRS, acksLate: true }, async (_: [][], { signal }) => {
  await gate.promise;
  return () => signal.aborted;
});
let isRefusing = true;
const limited = app.batch('limited', { ...PAIRS, maxRetries: 0 }, (calls: [][], { requests, snooze }) => {
  if (!isRefusing) return (call) => requests[calls.indexOf(call)]?.retries;
  isRefusing = false;
  throw snooze(0.01, { postpone: true } as object);
});
const echo = app.task('echo', (value: unknown) => value);
const headersOf = app.task('headers', { bind: true }, (task) => task.request.headers);
const forward = app.batch('forward', { size: 1, wait: 0 }, () => async () => (await headersOf.delay()).id);

beforeAll(async () => {
  const url = redis.freshDb();
  app.configure({ cli: { brokerUrl: url, resultBackend: url }, logger: keepingLogger(lines) });
  await testWorker(app, { concurrency: 20 }).start();
});

const results = (...sent: (AsyncResult | Promise<AsyncResult>)[]) =>
  Promise.all(sent.map(async (each) => (await each).get({ timeout: 60 }).catch(String)));

test('the worker warns only about a task whose batches exceed its slots', () => {
  expect(lines.filter((line) => line.includes('batch'))).toEqual([
    expect.stringContaining('WARNING Task flaky has batches of 30, but this worker has only 20 slot(s)'),
  ]);
});

test('calls share a batch by their key, one without a key runs alone, and an invalid one joins none', async () => {
  const calls = [{ text: 'a' }, { text: 'b', shop_id: 2 }, { text: 7 }, { text: 'c', shopId: null }];
  const sent = calls.map((kwargs) => app.sendTask('join', { kwargs }));
  const ended = await results(...sent, join.delay({ text: 'd', shopId: 1 }), app.sendTask('join', { args: ['e', 2] }));
  expect(ended).toEqual(['ad', 'be', expect.stringContaining('validation error'), 'c', 'ad', 'be']);
});

test('calls of different scopes never share a batch', async () => {
  const sent = ['a', 'b', null, 'a', 'b', null].map((tenant, i) =>
    join.applyAsync({ kwargs: { text: String(i) }, headers: { tenant } }),
  );
  expect(await results(...sent)).toEqual(['03', '14', '25', '03', '14', '25']);
});

test("a call that the handler sends has the batch's scope, and no header of a single member", async () => {
  const [id] = await results(forward.applyAsync({ headers: { tenant: 'a', request_id: '1' } }));
  expect(await results(app.asyncResult(String(id)))).toEqual([{ tenant: 'a' }]);
});

test('each call has its own retries', async () => {
  expect(await results(...[0, 1, 2].map((n) => flaky.delay(n)))).toEqual([0, 1, expect.stringContaining('not yet')]);
});

test('a snooze runs all calls again, and each keeps its own retry count', async () => {
  expect(await results(limited.delay(), app.sendTask('limited', { retries: 3 }))).toEqual([0, 3]);
  expect(isRefusing).toBe(false);
  // The unknown option is reported once for the batch, not for each call.
  expect(lines.filter((line) => line.includes('snooze()'))).toEqual([
    'WARNING Task limited: snooze() ignores an option: it knows only postponeLimit and checkpoint',
  ]);
});

test("a chord's parts share a batch, and the items of a map do not wait for each other", async () => {
  const body = await chord([join.s({ text: 'a' }), join.s({ text: 'b' })], echo.s()).applyAsync();
  expect(await body.get({ timeout: 60 })).toEqual(['ab', 'ab']);
  const map = await xmap(app.signature('join'), ['a', 'b']).applyAsync();
  expect(await map.get({ timeout: 60 })).toEqual(['a', 'b']);
});

test('a call that is terminated or times out while it waits never reaches the handler', async () => {
  const revoked = await join.delay({ text: 'x' });
  await until('it to wait', () => started.has(revoked.id));
  await app.control.revoke(revoked.id, { terminate: true });
  expect(await results(revoked)).toEqual([expect.stringContaining('TaskRevokedError')]);
  const late = join.applyAsync({ kwargs: { text: 'y' }, softTimeLimit: 0.01 });
  expect(await results(late)).toEqual([expect.stringContaining('SoftTimeLimitExceeded')]);
  expect(await results(join.delay({ text: 'a' }), join.delay({ text: 'b' }))).toEqual(['ab', 'ab']);
});

test("one call's hard time limit ends and acknowledges only that call", async () => {
  const patient = await gated.delay();
  await until('it to wait', () => started.has(patient.id));
  expect(await results(gated.applyAsync({ timeLimit: 0.05 }))).toEqual([expect.stringContaining('TimeLimitExceeded')]);
  await until('one ack', async () => (await app.broker.command('HLEN', 'unacked')) === 1);
  gate.resolve(null);
  expect(await results(patient)).toEqual([false]);
});
