import { describe, expect, test } from '@jest/globals';
import { AsyncResult, GroupResult, IncompleteStreamError, ResultSet, TimeoutError } from '../../../src/index.ts';
import type { Backend } from '../../../src/backend/backend.ts';
import { ErrorRegistry } from '../../../src/protocol/exceptions.ts';
import { dumps, loads } from '../../../src/protocol/serializers/json.ts';
import type { TaskMeta } from '../../../src/protocol/result-meta.ts';
import { resultGraph } from '../../../src/results/graph.ts';
import { lineageOf } from '../../../src/results/lineage.ts';
import { resultFromTuple } from '../../../src/results/read-tuple.ts';
import type { ResultBase, ResultPorts } from '../../../src/results/result-base.ts';
import { treeLines } from '../../../src/util/values/graph.ts';

/** A fake backend with a state, a result and children for each id. */
function portsOf(
  stored: Record<string, { status: string; result?: unknown; children?: unknown[] }>,
  forgotten: string[] = [],
): ResultPorts {
  const meta = (taskId: string): TaskMeta => ({
    taskId,
    status: 'PENDING',
    result: null,
    traceback: null,
    children: null,
    dateDone: null,
    groupId: null,
    parentId: null,
    extra: {},
    ...stored[taskId],
  });
  const backend = {
    fetch: (id: string) => Promise.resolve(meta(id)),
    fetchMany: (ids: readonly string[]) => Promise.resolve(ids.map(meta)),
    wait: (id: string, { timeoutMs }: { timeoutMs: number }) => {
      if (!(timeoutMs > 0)) return Promise.reject(new TimeoutError(`not ready after ${timeoutMs}`));
      return stored[id] === undefined ? new Promise(() => undefined) : Promise.resolve(meta(id));
    },
    forget: (id: string) => Promise.resolve(forgotten.push(id)),
  } as unknown as Backend;
  const ports: ResultPorts = {
    backend: () => Promise.resolve(backend),
    errors: new ErrorRegistry(),
    revoke: () => Promise.resolve(),
    read: (tuple) => resultFromTuple(tuple, ports),
  };
  return ports;
}

const failure = { status: 'FAILURE', result: { exc_type: 'ValueError', exc_message: ['no'], exc_module: 'builtins' } };
const tuple = (id: string): unknown => [[id, null], null];

describe('result tuples', () => {
  test('round-trip with their parents and group members', () => {
    const ports = portsOf({});
    const header = new GroupResult('g', [new AsyncResult('a', ports), new AsyncResult('b', ports)], ports);
    const body = new AsyncResult('body', ports, header);
    const wire = [
      [
        'body',
        [
          ['g', null],
          [tuple('a'), tuple('b')],
        ],
      ],
      null,
    ];
    expect(body.asTuple()).toEqual(wire);
    expect(resultFromTuple(wire, ports).asTuple()).toEqual(wire);
    expect(resultFromTuple(wire, ports).parent).toBeInstanceOf(GroupResult);
  });

  test('are built for a chain of 10,000 results without a stack overflow', () => {
    const ports = portsOf({});
    let result = new AsyncResult('0', ports);
    for (let n = 1; n < 10_000; n += 1) result = new AsyncResult(String(n), ports, result);
    expect(result.asTuple()[0][0]).toBe('9999');
    expect(result.asList()).toHaveLength(10_000);
  });

  test('omit the oldest parents of a long chain in a group, so that they can be stored and read', async () => {
    const ports = portsOf({});
    let last = new AsyncResult('0', ports);
    for (let n = 1; n < 1000; n += 1) last = new AsyncResult(String(n), ports, last);
    const group = new GroupResult('g', [last, new GroupResult('h', [last], ports)], ports, last);
    const stored = loads(dumps({ children: [group.asTuple()] })) as { children: unknown[] };
    const read = resultFromTuple(stored.children[0], ports);
    expect(read.taskIds()).toEqual(['999', '999']);
    const [member] = (await read.children()) ?? [];
    expect(Array.from(lineageOf(member as ResultBase), ({ id }) => id).slice(0, 150)).toEqual(
      last.asList().slice(0, 150),
    );
  });

  test.each([null, 7, [], [['a']], [['a', null]], [[7, null], null], [['a', 7], null], [['a', null], [7]]])(
    'reject the invalid value %j',
    (value) => {
      expect(() => resultFromTuple(value, portsOf({}))).toThrow(/stored result is invalid/);
    },
  );
});

describe('the result of a group', () => {
  test('counts successful members in completedCount(), with a nested group as one', async () => {
    const ports = portsOf({ a: { status: 'SUCCESS' }, b: { status: 'SUCCESS' }, c: { status: 'SUCCESS' }, d: failure });
    const task = (id: string): AsyncResult => new AsyncResult(id, ports);
    const inner = new GroupResult('inner', [task('a'), task('b')], ports);
    const half = new GroupResult('half', [task('c'), task('d')], ports);
    const outer = new GroupResult('outer', [inner, half, task('c')], ports);
    expect(await outer.completedCount()).toBe(2);
  });
});

describe('a result with parents', () => {
  test('forgets all its ancestors on forget(), even 10,000', async () => {
    const forgotten: string[] = [];
    const ports = portsOf({}, forgotten);
    let last = new AsyncResult('0', ports);
    for (let n = 1; n < 10_000; n += 1) last = new AsyncResult(String(n), ports, last);
    const body = new AsyncResult('body', ports, new GroupResult('header', [new AsyncResult('a', ports)], ports, last));
    await body.forget();
    expect(new Set(forgotten)).toEqual(new Set(body.asList().map((id) => (id === 'header' ? 'a' : id))));
  });

  test("throws a parent's error from get() while it is still pending", async () => {
    const ports = portsOf({ a: failure });
    const result = new AsyncResult('b', ports, new AsyncResult('a', ports));
    await expect(result.get()).rejects.toMatchObject({ excType: 'ValueError' });
  });

  test.each([null, undefined])('has no time limit with timeout %j', async (timeout) => {
    const ports = portsOf({ a: { status: 'SUCCESS', result: 5 } });
    expect(await new AsyncResult('a', ports).get({ timeout: timeout as never })).toBe(5);
  });

  test('rejects a timeout of NaN', async () => {
    await expect(new AsyncResult('a', portsOf({})).get({ timeout: NaN })).rejects.toThrow(
      'timeout must be a number of seconds, not NaN',
    );
  });

  test('ignores a failed parent with followParents: false', async () => {
    const ports = portsOf({ a: failure, b: { status: 'SUCCESS', result: 5 } });
    const result = new AsyncResult('b', ports, new AsyncResult('a', ports));
    expect(await result.get({ followParents: false })).toBe(5);
  });
});

describe("a task's child results", () => {
  const stored = {
    a: {
      status: 'SUCCESS',
      result: 1,
      children: [
        tuple('b'),
        [
          ['g', null],
          [tuple('c'), tuple('d')],
        ],
        'no result',
      ],
    },
    b: { status: 'SUCCESS', result: 2, children: [] },
    c: { status: 'SUCCESS', result: 3, children: [] },
    d: { status: 'SUCCESS', result: 4, children: [] },
  };

  test('are collected breadth first', async () => {
    const values: unknown[] = [];
    for await (const [result, value] of new AsyncResult('a', portsOf(stored)).collect())
      values.push([result.id, value]);
    expect(values).toEqual([
      ['a', 1],
      ['b', 2],
      ['g', [3, 4]],
      ['c', 3],
      ['d', 4],
    ]);
  });

  test('can be rendered as a tree or a DOT graph', async () => {
    const { graph, tree } = await resultGraph(new AsyncResult('a', portsOf(stored)));
    expect(treeLines(tree)).toEqual(['a SUCCESS', '  b SUCCESS', '  g group', '    c SUCCESS', '    d SUCCESS']);
    expect(graph.toDot()).toContain('"a" -> "g"');
  });

  test('cause IncompleteStreamError if one is pending, unless that is allowed', async () => {
    const { d: _, ...others } = stored;
    await expect(resultGraph(new AsyncResult('a', portsOf(others)))).rejects.toBeInstanceOf(IncompleteStreamError);
    const { tree } = await resultGraph(new AsyncResult('a', portsOf(others)), true);
    expect(treeLines(tree).join('\n')).toContain('d PENDING');
  });

  test('do not loop forever if a result is its own child', async () => {
    const seen: string[] = [];
    const ports = portsOf({ a: { status: 'SUCCESS', children: [tuple('a')] } });
    for await (const [result] of new AsyncResult('a', ports).collect()) seen.push(result.id);
    expect(seen).toEqual(['a', 'a']);
  });
});

describe('a result set', () => {
  const stored = { a: { status: 'SUCCESS', result: 1 }, b: { status: 'SUCCESS', result: 2 } };

  test('has each id once, in the order in which they were added', () => {
    const ports = portsOf(stored);
    const set = new ResultSet([], ports);
    for (const id of ['b', 'a', 'b']) set.add(new AsyncResult(id, ports));
    expect([set.length, Array.from(set, ({ id }) => id)]).toEqual([2, ['b', 'a']]);
  });

  test.each([
    ['SUCCESS', false],
    ['FAILURE', false],
    ['REVOKED', false],
    ['STARTED', true],
    ['RETRY', true],
  ])('with a nested member in the state %s reports waiting() as %s', async (status, isWaiting) => {
    const ports = portsOf({ ...stored, c: { status } });
    const nested = new GroupResult('g', [new AsyncResult('c', ports)], ports);
    expect(await new ResultSet([new AsyncResult('a', ports), nested], ports).waiting()).toBe(isWaiting);
  });

  test('forgets all its members, including nested ones', async () => {
    const forgotten: string[] = [];
    const ports = portsOf(stored, forgotten);
    const nested = new GroupResult('g', [new AsyncResult('b', ports)], ports);
    await new ResultSet([new AsyncResult('a', ports), nested], ports).forget();
    expect(forgotten.toSorted()).toEqual(['a', 'b']);
  });

  test('finishes an iteration with the members it began with, if one is added meanwhile', async () => {
    const ports = portsOf(stored);
    const set = new ResultSet([new AsyncResult('a', ports)], ports);
    const values: unknown[] = [];
    for await (const [, value] of set.iterate()) {
      values.push(value);
      set.add(new AsyncResult('b', ports));
    }
    expect(values).toEqual([1]);
    expect(await set.get()).toEqual([1, 2]);
  });
});
