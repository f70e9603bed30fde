import { afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import type { BatchHandler } from '../../../../src/features/batches/call.ts';
import { OpenBatches } from '../../../../src/features/batches/open-batches.ts';
import { Celeriac, findCurrentTask, type BatchOptions } from '../../../../src/index.ts';
import { abortRun, plainRevoke } from '../../../../src/tasks/context/abort-run.ts';
import { RunController } from '../../../../src/tasks/context/run-controller.ts';
import { createRequest } from '../../../../src/tasks/outcome/request.ts';
import { runTask } from '../../../../src/testing/index.ts';
import { bench } from '../../tasks/runtime.ts';

let stopping = new AbortController();
afterEach(() => {
  stopping.abort();
  stopping = new AbortController();
});

/** Returns a function that adds an item to batches of two. It resolves to the item's value, or to its error as text. */
function pairs(handler: BatchHandler, waitSeconds = 3600) {
  const batches = new OpenBatches(stopping.signal);
  const request = createRequest({ id: 'id', task: 't' });
  return (item: unknown, { signal } = new AbortController()) =>
    new Promise((resolve, reject) => {
      batches.join({ name: 't', size: 2, waitSeconds, handler, warn: String }, '', {
        context: {},
        item,
        request,
        signal,
        resolve,
        reject,
      });
    }).catch(String);
}
const joined: BatchHandler = (items) => () => items.join('');

test('a batch closes when it is full, or when its wait is over', async () => {
  const add = pairs(joined, 0.001);
  expect(await Promise.all([add('a'), add('b'), add('c')])).toEqual(['ab', 'ab', 'c']);
});

test('a stop closes open batches, and later ones do not wait', async () => {
  const add = pairs(joined);
  const first = add('a');
  stopping.abort();
  expect(await Promise.all([first, add('b')])).toEqual(['a', 'b']);
});

const SNOOZED = expect.stringContaining('Retry in 5s (snoozed)');
const both = (value: unknown): unknown[] => [value, value];
test.each<[string, BatchHandler, unknown[]]>([
  ['a value and an Error', () => (item: string) => (item === 'a' ? 1 : new RangeError('no')), [1, 'RangeError: no']],
  [
    'promises',
    () => (item: string) => (item === 'a' ? Promise.resolve(new Error('a')) : Promise.reject(new Error('b'))),
    ['Error: a', 'Error: b'],
  ],
  ['nothing', () => undefined, both(undefined)],
  ['a rejection', () => Promise.reject(new Error('down')), both('Error: down')],
  ['a list', (items) => items, both(expect.stringMatching(/^TypeError.*a function from an item.*returned a list$/u))],
  ['no function', () => 'ok', both(expect.stringContaining('returned "ok"'))],
  [
    'a function after reordering its list',
    (items) => (items.reverse(), (...given: unknown[]) => given),
    [['a'], ['b']],
  ],
  [
    'a snooze for one item',
    (_, { snooze }) =>
      (item: string) =>
        item === 'a' ? 1 : snooze(5),
    [1, SNOOZED],
  ],
  [
    'nothing after catching its snooze',
    async (_, { snooze }) => {
      await Promise.allSettled([(async () => snooze(5))()]);
    },
    both(SNOOZED),
  ],
  ['an invalid snooze', (_, { snooze }) => snooze(NaN), both(expect.stringContaining('needs a number of seconds'))],
])('each member ends if the handler returns %s', async (_, handler, expected) => {
  const add = pairs(handler);
  expect(await Promise.all([add('a'), add('b')])).toEqual(expected);
});

test('an aborted member leaves an open batch', async () => {
  const [add, controller] = [pairs(joined), new AbortController()];
  const first = add('a', controller);
  controller.abort(new Error('revoked'));
  expect(await Promise.all([first, add('b'), add('c')])).toEqual(['Error: revoked', 'bc', 'bc']);
});

test('a revoke without terminate stops a member before and during its wait, but not once the handler runs', async () => {
  const [early, waiting, running] = [new AbortController(), new AbortController(), new AbortController()];
  const add = pairs(joined);
  abortRun(early, plainRevoke());
  expect(early.signal.aborted).toBe(false);
  const revoked = [add('x', early), add('y', waiting)];
  abortRun(waiting, plainRevoke());
  const results = Promise.all([...revoked, add('a', running), add('b')]);
  abortRun(running, plainRevoke());
  expect(await results).toEqual([...both(expect.stringContaining('TaskRevokedError')), 'ab', 'ab']);
  expect(running.signal.aborted).toBe(false);
});

test("the handler's signal aborts with the last member's, and each member fails with its own reason", async () => {
  const [a, b, gate] = [new AbortController(), new AbortController(), Promise.withResolvers<null>()];
  let shared: AbortSignal | undefined;
  const add = pairs(async (_, { signal }) => {
    shared = signal;
    await gate.promise;
    signal.throwIfAborted();
  });
  const results = Promise.all([add('a', a), add('b', b)]);
  a.abort(new Error('revoked'));
  expect(shared?.aborted).toBe(false);
  b.abort(new Error('too slow'));
  gate.resolve(null);
  expect(await results).toEqual(['Error: revoked', 'Error: too slow']);
});

test("a listener of the handler's signal does not run as the member that was aborted last", async () => {
  const members = [new RunController(), new RunController()];
  const seen: unknown[] = [];
  const add = pairs(async (_, { signal }) => {
    signal.addEventListener('abort', () => seen.push(findCurrentTask()?.request.id));
    await once(signal, 'abort');
  });
  const results = Promise.all(members.map((member, i) => add(i, member)));
  for (const [i, member] of members.entries()) {
    member.context = bench(() => undefined, {}, { id: `member ${i}` }).context;
    member.signal.addEventListener('abort', () => seen.push(findCurrentTask()?.request.id));
    member.abort();
  }
  await results;
  expect(seen).toEqual(['member 0', undefined, 'member 1']);
});

test('without a worker, a call is a batch of one that does not wait, and its handler has no current task', async () => {
  const app = new Celeriac('shop', { taskAlwaysEager: true });
  const task = app.batch(
    'n.double',
    { size: 9, wait: 3600, params: ['n'] },
    (_: [n: number][]) =>
      ([n]) =>
        findCurrentTask()?.name ?? n * 2,
  );
  expect((await runTask(task, { kwargs: { n: 1 } })).result).toBe(2);
  expect(await (await task.delay(2)).get()).toBe(4);
  expect(await task.run(3)).toBe(6);
  await expect(task.applyAsync({})).rejects.toThrow("double() missing 1 required positional argument: 'n'");
});

test('a handler that returns a list is not retried, because it has done its work', async () => {
  const options = { size: 2, wait: 1, autoretryFor: [Error] };
  const task = new Celeriac('shop').batch('rows', options, (calls: [][]) => calls as never);
  expect((await runTask(task)).outcome.kind).toBe('failure');
});

test.each<[object, string]>([
  [{ size: 0 }, 'size must be a whole number from 1'],
  [{ wait: undefined }, 'wait must be a number of seconds'],
  [{ by: 'shop' }, 'give the names with the option params or args'],
  [{ by: 'shoq', params: ['shop'] }, 'by names "shoq"'],
  [{ softTimeLimit: 1 }, 'must be more than wait'],
  [{ bind: true }, 'cannot have the option bind'],
  [{ job: true }, 'cannot have the option job'],
  [{ circuitBreaker: true }, 'cannot have the option circuitBreaker'],
  [{ checkpointOnProgress: true }, 'cannot have the option checkpointOnProgress'],
  [{ resourceLimits: { memory: 64 } }, 'cannot have the option resourceLimits'],
])('app.batch refuses %j', (wrong, message) => {
  const options: BatchOptions = { size: 2, wait: 1, ...wrong };
  expect(() => new Celeriac('shop').batch('t', options, () => undefined)).toThrow(message);
});

test('by needs no params for a position or a header', () => {
  const options = { size: 2, wait: 1, by: ['0.id', 'header:region'] };
  expect(() => new Celeriac('shop').batch('t', options, () => undefined)).not.toThrow();
});
