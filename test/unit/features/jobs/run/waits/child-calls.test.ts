/** Steps that are other tasks, without a worker. */
import { expect, jest, test } from '@jest/globals';
import { Celeriac, chain, PythonError, Retry, Signature } from '../../../../../../src/index.ts';
import { runTask } from '../../../../../../src/testing/run-task.ts';

function shop(settings = {}) {
  const app = new Celeriac('shop', { resultBackend: 'disabled', ...settings });
  const load = app.task('load', (id: number) => ({ id }));
  const deliver = app.task(
    'deliver',
    { bind: true },
    async (task, id: number) => (await task.call('load', load.s(id))).id,
  );
  return { app, load, deliver };
}

test("runTask returns the child's result that a test supplies, and sends nothing", async () => {
  expect(await runTask(shop().deliver, { args: [7], steps: { load: { id: 8 } } })).toMatchObject({
    result: 8,
    sent: [],
  });
});

test('runTask records the call of a step without a supplied result, and the run is suspended', async () => {
  const { outcome, sent } = await runTask(shop().deliver, { args: [7] });
  expect(sent).toMatchObject([{ name: 'load', args: [7] }]);
  expect(outcome).toMatchObject({ kind: 'suspended' });
});

test('runTask shows a suspension to middleware as a snooze, and calls no hook', async () => {
  const seen: unknown[] = [];
  const { app, load } = shop();
  app.use((_task, next) => next().catch((error: unknown) => void seen.push(error instanceof Retry && error.plan)));
  const options = { bind: true, onRetry: () => void seen.push('onRetry') } as const;
  const parent = app.task('parent', options, (task) => task.call('load', load.s(7)));
  expect((await runTask(parent, { request: { retries: 2 } })).outcome.kind).toBe('suspended');
  expect(seen).toMatchObject([{ retries: 2, snooze: {} }]);
});

test('with task_always_eager, the child runs in the same process', async () => {
  expect(await (await shop({ taskAlwaysEager: true }).deliver.delay(7)).get()).toBe(7);
});

test('without a result backend, the step fails before it sends', async () => {
  const { deliver } = shop();
  const applyAsync = jest.spyOn(Signature.prototype, 'applyAsync').mockRejectedValue(new Error('sent'));
  await expect(deliver.run(7)).rejects.toThrow('step "load" needs the result of load');
  applyAsync.mockRestore();
});

test('a canvas is refused', async () => {
  const { app, load } = shop();
  const both = app.task('both', { bind: true }, (task) => task.call('both', chain(load.si(1), load.si(2))));
  expect(String((await runTask(both)).error)).toMatch('can run one task, but not a chain');
});

test("runTask throws the child's error that a test supplies", async () => {
  const { error, sent } = await runTask(shop().deliver, { args: [7], steps: { load: new Error('not found') } });
  expect({ error: String(error), sent }).toEqual({ error: expect.stringContaining('not found'), sent: [] });
});

test('a signature in place of a function is refused, and not sent', async () => {
  const { app, load } = shop();
  const { error, sent } = await runTask(
    app.task('bare', { bind: true }, (task) => task.step('load', load.s(1) as never)),
  );
  expect(String(error)).toMatch('step "load" needs a function. To run another task, write task.call(name, signature)');
  expect(sent).toEqual([]);
});

test('a function that returns a signature causes a warning', async () => {
  const { app, load } = shop();
  const { logs } = await runTask(app.task('thunk', { bind: true }, (task) => task.step('load', () => load.s(1))));
  expect(logs).toMatchObject([{ level: 'warn', message: expect.stringContaining('task.call(name, signature)') }]);
});

class Declined extends Error {}
class Registered extends Error {}
const fromPython = (name: string, module: string): Error => new PythonError(name, ['no funds'], { module });

test.each<[string, typeof Declined, Error, boolean]>([
  ['its own class', Declined, new Declined('no funds'), true],
  ['a Python class with its name', Declined, fromPython('Declined', 'shop.errors'), true],
  ['another class', Declined, new RangeError('no funds'), false],
  ['the Python class for which it is registered', Registered, fromPython('Refused', 'shop.errors'), true],
  ['a class of that name in another module', Registered, fromPython('Refused', 'bank.errors'), false],
])("a class in a step's retry options is compared with a child's error of %s", async (_, kind, error, isMatch) => {
  const { app, load } = shop();
  app.errorClass('shop.errors.Refused', Registered);
  const isRetried = async (option: string): Promise<boolean> => {
    const pay = app.task(option, { bind: true }, (task) =>
      task.step('pay', () => task.call('charge', load.s(1)), { maxRetries: 1, [option]: [kind] }),
    );
    const { logs } = await runTask(pay, { steps: { charge: error } });
    return logs.some(({ message }) => message.includes('gets retry 1'));
  };
  expect([await isRetried('autoretryFor'), await isRetried('dontAutoretryFor')]).toEqual([isMatch, !isMatch]);
});
