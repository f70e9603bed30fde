/**
 * Canvases sent by a TypeScript client. They run first on a Python worker alone, and then on a Python and a celeriac
 * worker together, where either may get any part.
 */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import {
  Celeriac,
  chain,
  chord,
  chunks,
  group,
  GroupResult,
  TaskError,
  TaskRevokedError,
  xmap,
  xstarmap,
  type AnySignature,
  type ResultBase,
  type TaskSignature,
} from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { launch, findPython, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const GET = { timeout: 60 };
const mixedApp = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'canvas.mjs');

describe.each(['a Python worker', 'a Python and a celeriac worker'])(
  'canvases of a TypeScript client on %s',
  (members) => {
    const server = useRedis();
    let url: string;
    let redis: RedisPort;
    let app: Celeriac;
    let workers: RunningWorker[];

    beforeAll(async () => {
      url = server.freshDb();
      redis = testPort(url);
      app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
      const start = [
        startPythonWorker(
          { broker: url },
          { app: 'canvas_tasks', args: ['-P', 'threads', '-c', '4', '-Q', 'celery,python'] },
        ),
      ];
      if (members.includes('celeriac')) start.push(startWorker({ broker: url }, { app: mixedApp }));
      workers = await Promise.all(start);
    });

    afterAll(async () => {
      for (const worker of workers) {
        expect(await worker.stop()).toBe(0);
        expect(worker.output()).not.toMatch(/CRITICAL|Unrecoverable/);
      }
    });

    const s = (task: string, ...args: unknown[]): TaskSignature => app.signature(`c.${task}`, { args });
    const add = (...args: number[]): TaskSignature => s('add', ...args);
    const inPython = (task: string, ...args: unknown[]): TaskSignature => s(task, ...args).set({ queue: 'python' });
    const notes = async (key: string): Promise<unknown[]> =>
      ((await redis.command('LRANGE', key, 0, -1)) as string[]).map((text) => JSON.parse(text) as unknown);

    test('a chain passes each result to the next task, and its result links to all earlier results', async () => {
      const result = await chain(add(1, 2), add(4), add(8)).applyAsync();
      expect(await result.get(GET)).toBe(15);
      const values: unknown[] = [];
      for (let node: ResultBase | null = result; node !== null; node = node.parent) values.push(await node.get(GET));
      expect(values).toEqual([15, 7, 3]);
    });

    test('arguments of the call go to the first task of a chain', async () => {
      expect(await (await chain(add(2), add(4)).applyAsync({ args: [1] })).get(GET)).toBe(7);
      expect(await (await add(2).pipe(add(4)).delay(10)).get(GET)).toBe(16);
    });

    test('an immutable task in a chain does not receive the previous result', async () => {
      const immutable = app.signature('c.add', { args: [5, 5], immutable: true });
      expect(await (await chain(add(1, 2), immutable, add(1)).applyAsync()).get(GET)).toBe(11);
    });

    test('a chain of 200 tasks completes', async () => {
      const result = await chain([add(0, 0), ...Array.from({ length: 199 }, () => add(1))]).applyAsync();
      expect(await result.get({ timeout: 60 })).toBe(199);
    });

    test('a group returns its results in task order, regardless of completion order', async () => {
      const result = await group(add(1, 1), s('sleep', 0.3), add(2, 2)).applyAsync();
      expect(await result.get(GET)).toEqual([2, 0.3, 4]);
      expect(await result.completedCount()).toBe(3);
      expect([await result.ready(), await result.successful(), await result.failed()]).toEqual([true, true, false]);
    });

    test('a group is iterated in the order in which its tasks end', async () => {
      const gates = ['second', 'third'];
      const result = await group(s('gated', 'third'), add(2, 2), s('gated', 'second')).applyAsync();
      const values: unknown[] = [];
      for await (const [member, value] of result.iterate(GET)) {
        expect(result.results).toContain(member);
        values.push(value);
        await redis.command('SET', gates.shift() ?? 'none', '');
      }
      expect(values).toEqual([4, 'second', 'third']);
    });

    test("a group with a failed task throws that task's error, and counts only the successes as completed", async () => {
      const result = await group(add(1, 1), s('fail')).applyAsync();
      await expect(result.get(GET)).rejects.toMatchObject({ excType: 'ValueError', excMessage: ['no'] });
      expect(await result.get({ ...GET, propagate: false })).toEqual([2, expect.any(TaskError)]);
      expect([await result.failed(), await result.completedCount()]).toEqual([true, 1]);
    });

    test('a saved group can be restored in TypeScript and in Python', async () => {
      const result = await group(add(1, 1), chain(add(1, 1), add(1))).applyAsync();
      await result.save();
      expect(await result.get(GET)).toEqual([2, 3]);
      const restored = await app.restoreGroup(result.id);
      expect(await restored?.get(GET)).toEqual([2, 3]);
      expect(restored?.asTuple()).toEqual(result.asTuple());
      const program = [
        'import sys, json',
        'from canvas_tasks import app',
        'from celery.result import GroupResult',
        `print(json.dumps(GroupResult.restore('${result.id}', app=app).get(timeout=60)))`,
      ].join('\n');
      const python = await launch(
        findPython() as string,
        ['-c', program],
        {
          ...process.env,
          INTEROP_BROKER: url,
          INTEROP_BACKEND: url,
          PYTHONPATH: join(import.meta.dirname, '..', '..', 'support', 'python'),
        },
        null,
      );
      expect(await python.ended).toBe(0);
      expect(JSON.parse(python.output())).toEqual([2, 3]);
      await result.delete();
      expect(await app.restoreGroup(result.id)).toBeNull();
    });

    test('a chord calls its body with the results in order', async () => {
      const result = await chord([add(1, 1), s('sleep', 0.2), add(2, 2)], s('echo')).applyAsync();
      expect(await result.get(GET)).toEqual([2, 0.2, 4]);
      expect(result.parent).toBeInstanceOf(GroupResult);
      expect(await result.parent?.get(GET)).toEqual([2, 0.2, 4]);
    });

    test('a chord without a header calls its body at once', async () => {
      expect(await (await chord([], s('total')).applyAsync()).get(GET)).toBe(0);
    });

    test('a chord with 300 header tasks completes and deletes its counters', async () => {
      const result = await chord(
        Array.from({ length: 300 }, (_, n) => add(n, 0)),
        s('total'),
      ).applyAsync();
      expect(await result.get({ timeout: 60 })).toBe((299 * 300) / 2);
      await until('the counters are deleted', async () => {
        const left = (await redis.command('KEYS', `celery-taskset-meta-${String(result.parent?.id)}*`)) as string[];
        return left.every((key) => !/\.[jts]$/.test(key));
      });
    });

    test.each<[string, () => AnySignature, unknown]>([
      ['a group before a task', () => group(add(1, 1), add(2, 2)).pipe(s('total')), 6],
      ['a task, a group, a task', () => chain(add(1, 1), group(add(1), add(2)), s('total')), 7],
      [
        'two chords in a row',
        () => chain(group(add(1, 1), add(2, 2)), s('total'), group(add(1), add(2)), s('total')),
        15,
      ],
      ['a chain for a body', () => chord([add(1, 1), add(2, 2)], chain(s('total'), add(1))), 7],
      ['chains in the header', () => chord([chain(add(1, 1), add(1)), add(2, 2)], s('total')), 7],
      ['a chord in the header', () => chord([chord([add(1, 1), add(2, 2)], s('total')), add(3, 3)], s('total')), 12],
      ['a group in the header', () => chord([group(add(1, 1), add(2, 2)), add(3, 3)], s('total')), 12],
      ['a group of one before a task', () => group([add(1, 1)]).pipe(s('echo')), [2]],
      ['a task behind a chord', () => chord([add(1, 1), add(2, 2)], s('total')).pipe(add(10)), 16],
    ])('a canvas with %s returns the expected result', async (_what, compose, expected) => {
      expect(await (await compose().applyAsync()).get(GET)).toEqual(expected);
    });

    test('a chain that ends in a group gives the results of the group', async () => {
      const result = await chain(add(1, 1), group(add(1), add(2))).applyAsync();
      expect(result).toBeInstanceOf(GroupResult);
      expect(await result.get(GET)).toEqual([3, 4]);
      expect(await result.parent?.get(GET)).toBe(2);
    });

    test("a chord whose body is a group returns the group's results", async () => {
      const result = await chord([add(1, 1), add(2, 2)], group(s('total'), s('echo'))).applyAsync();
      expect(await result.get(GET)).toEqual([6, [2, 4]]);
    });

    test('a failed header task fails the chord and calls the errback of its body', async () => {
      const key = `errback-${members.length}`;
      const body = s('total').onError(inPython('note', key).set({ immutable: true }));
      const result = await chord([add(1, 1), s('fail')], body).applyAsync();
      await expect(result.get({ ...GET, followParents: false })).rejects.toMatchObject({ excType: 'ChordError' });
      await until('the errback is called', async () => (await notes(key)).length === 1);
      await expect(result.get(GET)).rejects.toBeInstanceOf(TaskError);
    });

    test("a chain's result throws the error of its failed task", async () => {
      const result = await chain(s('fail'), add(1), add(2)).applyAsync();
      await expect(result.get(GET)).rejects.toMatchObject({ excType: 'ValueError' });
      const first = result.parent?.parent as ResultBase;
      expect(await first.failed()).toBe(true);
    });

    test('callbacks get the result, errbacks the id of the task that failed', async () => {
      const ok = `ok-${members.length}`;
      await add(1, 2).applyAsync({ link: [inPython('noted').clone([], { key: ok })] });
      const failed = await s('fail').onError(inPython('note_id')).applyAsync();
      await until('both are called', async () => (await notes(ok)).length + (await notes('failed')).length === 2);
      expect([await notes(ok), await notes('failed')]).toEqual([[3], [failed.id]]);
    });

    test('each task receives its root id, parent id, group id and group index', async () => {
      type Ids = [string, string, string | null, string | null, number | null];
      const result = await chain(add(1, 1), group(s('ids'), s('ids'))).applyAsync();
      const [first, second] = (await result.get(GET)) as [Ids, Ids];
      const root = result.parent?.id;
      expect(first).toEqual([expect.any(String), root, root, result.id, 0]);
      expect(second).toEqual([expect.any(String), root, root, result.id, 1]);
    });

    test('stamps reach every task of a canvas', async () => {
      const canvas = chain(s('stamps'), group(s('stamps'), s('stamps'))).stamp({ customer: 'c1' });
      const result = await canvas.applyAsync();
      expect(await result.get(GET)).toEqual([{ customer: 'c1' }, { customer: 'c1' }]);
      expect(await result.parent?.get(GET)).toEqual({ customer: 'c1' });
    });

    test('xmap, xstarmap and chunks apply a task to each item', async () => {
      expect(
        await (
          await xmap(
            s('total'),
            [[[1, 2]], [[3]]].map(([list]) => list),
          ).applyAsync()
        ).get(GET),
      ).toEqual([3, 3]);
      const pairs = Array.from({ length: 5 }, (_, n) => [n, n]);
      expect(await (await xstarmap(s('add'), pairs).applyAsync()).get(GET)).toEqual([0, 2, 4, 6, 8]);
      expect(await (await chunks(s('add'), pairs, 2).applyAsync()).get(GET)).toEqual([[0, 2], [4, 6], [8]]);
    });

    test('a canvas still runs correctly after a JSON round trip', async () => {
      const canvas = chain(group(add(1, 1), add(2, 2)), s('total'), add(1));
      const back = app.signature(JSON.parse(JSON.stringify(canvas)) as Record<string, unknown>);
      expect(await (await back.applyAsync()).get(GET)).toBe(7);
    });

    test('a revoked group does not run', async () => {
      const result = await group(s('sleep', 0), s('sleep', 0)).applyAsync({ countdown: 3600 });
      await until('a worker has the tasks', async () => Number(await redis.command('HLEN', 'unacked')) >= 2);
      await result.revoke();
      await expect(result.get(GET)).rejects.toBeInstanceOf(TaskRevokedError);
    });

    if (members === 'a Python worker') {
      test('children() and collect() return the results of the subtasks that a task sent', async () => {
        const result = await s('spawn', 3).applyAsync();
        expect(await result.get(GET)).toBe(3);
        const children = (await result.children()) ?? [];
        expect(await Promise.all(children.map((child) => child.get(GET)))).toEqual([0, 2, 4]);
        const collected: unknown[] = [];
        for await (const [, value] of result.collect(GET)) collected.push(value);
        expect(collected).toEqual([3, 0, 2, 4]);
      });
    }
  },
);
