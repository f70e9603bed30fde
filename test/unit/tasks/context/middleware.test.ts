/** Middleware without a worker: in runTask, eager calls and map. The pools are in integration/pools/context-propagation.test.ts. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from '@jest/globals';
import { TaskRevokedError } from '../../../../src/errors.ts';
import { Celeriac, defineResource, Ignore, type Middleware } from '../../../../src/index.ts';
import { runTask } from '../../../../src/testing/index.ts';

const eagerApp = (settings = {}): Celeriac => new Celeriac('shop', { taskAlwaysEager: true, ...settings });

/** Returns middleware that records each commit and rollback. */
function transaction(steps: string[]): Middleware {
  return async (_task, next) => {
    try {
      await next();
      steps.push('commit');
    } catch (error) {
      steps.push('rollback');
      throw error;
    }
  };
}

test('app middleware wraps task middleware even if it is added later, and keyword calls still work', async () => {
  const steps: string[] = [];
  const noting =
    (name: string): Middleware =>
    async (task, next) => {
      steps.push(`${name} ${JSON.stringify(task.request.kwargs)}`);
      steps.push(`${name} got ${String(await next())}`);
    };
  const app = eagerApp().use(noting('first'));
  const charge = app.task(
    'charge',
    { middleware: [noting('own')], beforeStart: () => steps.push('beforeStart') },
    (order: string, amount = 100) => `${order}:${amount}`,
  );
  app.use(noting('second'));
  expect((await runTask(charge, { kwargs: { amount: 5, order: 'A1' } })).result).toBe('A1:5');
  expect(steps).toEqual([
    ...['first', 'second', 'own'].map((name) => `${name} {"amount":5,"order":"A1"}`),
    'beforeStart',
    ...['own', 'second', 'first'].map((name) => `${name} got A1:5`),
  ]);
});

test.each<[string, Middleware, boolean, object]>([
  ['replaces the result', async (_task, next) => Number(await next()) + 1, false, { kind: 'success', value: 2 }],
  ['skips the handler', () => 'cached', true, { kind: 'success', value: 'cached' }],
  ['recovers from an error', (_task, next) => next().catch(() => null), true, { kind: 'success', value: null }],
  ['catches an error but returns nothing', (_task, next) => next().catch(() => undefined), true, { kind: 'failure' }],
  ['does not await next()', (_task, next) => void next(), true, { kind: 'failure' }],
  ['asks for a retry', (task, next) => next().catch(() => task.retry()), true, { kind: 'retry' }],
  ['ignores the task', () => Promise.reject(new Ignore()), false, { kind: 'ignored' }],
  ['throws an error listed in autoretryFor', () => Promise.reject(new RangeError('busy')), false, { kind: 'retry' }],
])("a middleware determines the task's outcome if it %s", async (_what, middleware, throws, outcome) => {
  const task = eagerApp().task('one', { middleware, autoretryFor: [RangeError] }, async () => {
    if (throws) throw await Promise.resolve(new Error('no'));
    return 1;
  });
  expect((await runTask(task)).outcome).toMatchObject(outcome);
});

test('a middleware that calls next() again after an error reruns the handler and returns its result', async () => {
  let calls = 0;
  const task = eagerApp().task('flaky', { middleware: (_task, next) => next().catch(next) }, () => {
    if ((calls += 1) === 1) throw new Error('deadlock');
    return calls;
  });
  expect((await runTask(task)).result).toBe(2);
});

test('a middleware that neither calls next nor returns a result fails the task with an error that names it', async () => {
  const app = eagerApp().use(function audit() {
    return undefined;
  });
  const { error } = await runTask(app.task('one', () => 1));
  expect(String(error)).toMatch(/task "one": the middleware audit returned nothing and did not call next\(\)/u);
});

test('a middleware that is not a function is rejected at registration', () => {
  expect(() => eagerApp().use({} as never)).toThrow('app.use() needs a function');
  expect(() => eagerApp().task('one', { middleware: ['x'] as never }, () => 1)).toThrow(/middleware/u);
});

test("a terminated task's resources are rolled back, even though its handler returned", async () => {
  const steps: string[] = [];
  const controller = new AbortController();
  const task = eagerApp().task('one', { middleware: transaction(steps) }, () =>
    controller.abort(new TaskRevokedError('terminated')),
  );
  expect((await runTask(task, { controller })).outcome.kind).toBe('revoked');
  expect(steps).toEqual(['rollback']);
});

test('a middleware that fails after the handler fails the task, and its resources are rolled back', async () => {
  const steps: string[] = [];
  const resource = defineResource({
    name: 'db',
    open: () => 1,
    commit: () => void steps.push('commit'),
    rollback: () => void steps.push('rollback'),
  });
  const app = eagerApp().use((_task, next) => next().then(() => Promise.reject(new Error('commit refused'))));
  const task = app.task('one', { bind: true, onFailure: (_task, error) => steps.push(String(error)) }, (self) =>
    self.resource(resource),
  );
  expect((await runTask(task)).outcome.kind).toBe('failure');
  expect(steps).toEqual(['rollback', 'Error: commit refused']);
});

test('eager calls, their hooks and the items of a map run in the context of the middleware; run() does not', async () => {
  const tenants = new AsyncLocalStorage<unknown>();
  const app = eagerApp().use((task, next) => tenants.run(task.request.headers['tenant'] ?? 'nobody', next));
  const hooked: unknown[] = [];
  const who = app.task('who', { onSuccess: () => hooked.push(tenants.getStore()) }, (_n: number) => tenants.getStore());
  const headers = { tenant: 'acme' };
  expect(await (await who.applyAsync({ args: [1], headers })).get()).toBe('acme');
  expect(hooked).toEqual(['acme']);
  expect(await (await who.map([1, 2]).applyAsync({ headers })).get()).toEqual(['acme', 'acme']);
  expect(await who.run(1)).toBeUndefined();
});

test('headers listed in celeriacPassedHeaders propagate to child tasks, unless the call overrides them', async () => {
  const app = new Celeriac('shop', { celeriacPassedHeaders: ['tenant', 'absent', 'constructor'] });
  const task = app.task('parent', async () => {
    await app.sendTask('plain');
    await app.sendTask('own', { headers: { tenant: 'other' } });
  });
  const { sent } = await runTask(task, { request: { headers: { tenant: 'acme', secret: 1 } } });
  expect(sent.map(({ options }) => options['headers'])).toEqual([{ tenant: 'acme' }, { tenant: 'other' }]);
});
