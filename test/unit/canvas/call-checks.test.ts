/** Calls that only JavaScript permits. */
import { describe, expect, test } from '@jest/globals';
import * as celeriac from '../../../src/index.ts';

const { Celeriac, chain, chord, group, signature } = celeriac;
const app = new Celeriac('checks', { taskAlwaysEager: true, brokerUrl: 'redis+socket:///nonexistent/redis.sock' });
const task = app.task('t', (...args: unknown[]) => args);
const queue = { queue: 'q' };
const call = async (target: object, method: string, ...args: unknown[]): Promise<unknown> =>
  Reflect.apply(Reflect.get(target, method) as () => unknown, target, args) as unknown;
const LOSSY = [[[], queue], [[], {}, queue], [undefined, queue], [{}, queue], [[1]], [5], [new Date()]];
const canvases = Object.entries({
  signature: task.s(),
  chain: chain(task.s(), task.s()),
  group: group(task.s()),
  chord: chord([task.s()], task.s()),
});

describe.each<[string, object]>([['task', task], ...canvases])('a %s', (_name, target) => {
  test.each(['applyAsync', 'apply'])(
    'rejects a call of %s if one of the given arguments or options would be silently ignored',
    async (method) => {
      for (const args of LOSSY) await expect(call(target, method, ...args)).rejects.toThrow('are one object');
      await expect(call(target, method, { userId: 1 })).rejects.toThrow('unknown option "userId"');
      await expect(call(target, method, { args: 5 })).rejects.toThrow('must be a list');
      for (const args of [[], [[]], [[], {}], [queue, undefined], [queue, 0, [queue]]])
        await expect(call(target, method, ...args)).resolves.toBeDefined();
    },
  );
});

test.each<[string, object, unknown[]]>([
  ['sendTask', app, ['t']],
  ['signature', app, ['t']],
  ['remote', app, ['t']],
  ['signature', task, []],
  ['signature', app.remote('t'), []],
  ['applyAsync', app.remote('t'), []],
])('%s rejects options that it would otherwise silently ignore (%#)', async (method, target, first) => {
  for (const args of LOSSY) await expect(call(target, method, ...first, ...args)).rejects.toThrow('are one object');
});

test.each(canvases)(
  'the methods of a %s reject arguments that they would otherwise silently ignore',
  async (_name, target) => {
    for (const method of ['link', 'linkError', 'onError', 'pipe'])
      await expect(call(target, method, task.s(), task.s())).rejects.toThrow('one signature');
    await expect(call(target, 'clone', queue)).rejects.toThrow('must be a list');
    await expect(call(target, 'replace', queue)).rejects.toThrow('unknown option "queue"');
    await expect(call(target, 'set', {}, queue)).rejects.toThrow('one object');
    await expect(call(target, 'freeze', 'id')).rejects.toThrow('one object');
    await expect(call(target, 'freeze', { task_id: 'id' })).rejects.toThrow('unknown option "task_id"');
    await expect(call(target, 'stamp', { a: 1 }, { b: 2 })).rejects.toThrow('unknown option "b"');
  },
);

test('cloning a chain or group with arguments throws, because neither stores arguments', () => {
  expect(() => chain(task.s(), task.s()).clone([1])).toThrow('stores no arguments');
  expect(() => signature(group(task.s()), { kwargs: { a: 1 } })).toThrow('stores no arguments');
});

test('the functions that build a canvas reject surplus options', async () => {
  await expect(call(celeriac, 'chord', [task.s()], task.s(), queue)).rejects.toThrow('.set(');
  await expect(call(task, 'map', [1], queue)).rejects.toThrow('.set(');
  await expect(call(task, 'chunks', [[1]], 1, queue)).rejects.toThrow('.set(');
  await expect(call(celeriac, 'signature', 't', [], queue)).rejects.toThrow('are one object');
});

test('signature() applies its options to the copy of a signature', () => {
  for (const original of [task.s(2), task.s(2).toJSON()])
    expect(signature(original, { args: [1], immutable: true, ...queue }).toJSON()).toMatchObject({
      args: [1, 2],
      options: queue,
      immutable: true,
    });
});

test("an option that is passed as undefined does not override a remote task's default", async () => {
  expect(await call(app.remote('t', queue), 'signature', { queue: undefined })).toHaveProperty('options', queue);
});

test('methods work as callbacks of functions that add an index or a key', async () => {
  const links = [task.s(1), task.s(2)];
  for (const all of [links, new Set(links), new Map(links.map((each) => [String(each), each]))]) {
    const target = task.s();
    await call(all, 'forEach', target.link.bind(target));
    expect(target.options['link']).toHaveLength(2);
  }
  const dicts = links.map((each) => each.toJSON());
  for (const read of [signature, app.signature.bind(app)]) {
    expect(String(await call(dicts, 'map', read))).toBe('t(1),t(2)');
    expect(String(await call(Array, 'from', dicts, read))).toBe('t(1),t(2)');
  }
  const base = task.s();
  expect(String(await call([[1], [2]], 'map', base.clone.bind(base)))).toBe('t(1),t(2)');
  await call([{ a: 1 }, { b: 2 }], 'forEach', base.stamp.bind(base));
  expect(base.options).toMatchObject({ a: 1, b: 2 });
});

test('calls that lose nothing are accepted', async () => {
  for (const options of ['', 0]) await expect(call(task, 'applyAsync', options)).resolves.toBeDefined();
  expect(String(await call(app, 'signature', task.s(1), { args: null, kwargs: null }))).toBe('t(1)');
  expect(String(group(task.si(1)).clone([2]))).toBe('group([t(1)])');
  expect(String(group(task.s(1)).clone([], { tasks: [task.s(2)] }))).toBe('group([t(2)])');
});

test('clone() converts options in camelCase, but not stamps or properties', () => {
  const wire = { time_limit: 1, appId: 'a', groupId: 'stamp', stamped_headers: ['groupId'] };
  expect(task.s().clone([], {}, { taskId: 'id', ...wire }).options).toEqual({ task_id: 'id', ...wire });
  expect(task.s().clone([], {}, { stamps: { a: 1 } }).options).toEqual({ a: 1, stamped_headers: ['a'] });
});

test('freeze() rejects a task id for a group, but not for a canvas that ends in one', () => {
  const pair = group(task.s(), task.s());
  expect(() => pair.freeze({ taskId: 'id' })).toThrow('.set({ taskId })');
  for (const canvas of [chain(task.s(), pair.clone()), chord([task.s()], pair.clone())])
    expect(() => canvas.freeze({ taskId: 'id' })).not.toThrow();
  expect(pair.set({ taskId: 'id' }).freeze({ taskId: 'id' }).id).toBe('id');
});

test("a chord's apply() rejects the options that it would lose", async () => {
  for (const options of [{ taskId: 'id' }, { link: task.s() }, { headers: { a: 1 } }])
    await expect(chord([task.s()], task.s()).apply(options)).rejects.toThrow('set it on the body');
});

test('an eager chain passes its arguments to a leading group or chord', async () => {
  expect(await (await chain(group(task.s(), task.s(2))).apply({ args: [1] })).get()).toEqual([[1], [1, 2]]);
  expect(await (await chain(chord([task.s()], task.s())).apply({ args: [1] })).get()).toEqual([[[1]]]);
});

test('sending a chain rejects arguments for a leading group', async () => {
  const canvas = chain(group(signature('t'), signature('t')));
  await expect(call(canvas, 'delay', 1)).rejects.toThrow('leading group');
  await expect(canvas.applyAsync({ kwargs: { a: 1 } })).rejects.toThrow('leading group');
});
