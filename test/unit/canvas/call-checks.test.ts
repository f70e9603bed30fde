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
