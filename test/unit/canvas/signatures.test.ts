/* oxlint-disable typescript/no-unsafe-class-instance-assignment -- chain() gives signatures, of which these are chains */
import { describe, expect, test } from '@jest/globals';
import {
  Celeriac,
  chain,
  chord,
  Chord,
  chunks,
  group,
  Group,
  InvalidSignatureError,
  maybeSignature,
  signature,
  type AnySignature,
  type Chain,
} from '../../../src/index.ts';
import { canvasGraph, canvasTree } from '../../../src/canvas/graph.ts';
import { treeLines } from '../../../src/util/values/graph.ts';
import { dumps } from '../../../src/protocol/serializers/json.ts';

const s = (task: string, ...args: unknown[]): AnySignature => signature(task, { args });
const wire = (fields: Record<string, unknown> = {}): Record<string, unknown> => ({
  task: 't',
  args: [],
  kwargs: {},
  options: {},
  subtask_type: null,
  immutable: false,
  ...fields,
});

describe('a signature', () => {
  test('serializes to the same JSON as in Python', () => {
    expect(dumps(signature('tasks.add', { args: [1, 2], kwargs: { z: 3 }, countdown: 5, timeLimit: 9 }))).toBe(
      '{"task": "tasks.add", "args": [1, 2], "kwargs": {"z": 3}, "options": {"countdown": 5, "time_limit": 9}, "subtask_type": null, "immutable": false}',
    );
  });

  test('with the subtask_type xstarmap is read as an immutable call of celery.starmap', () => {
    const read = signature(wire({ subtask_type: 'xstarmap', kwargs: { task: wire(), it: [[1, 2]] } }));
    expect([read.name, read.immutable]).toEqual(['celery.starmap', true]);
    expect(JSON.parse(JSON.stringify(read.kwargs))).toEqual({ task: wire(), it: [[1, 2]] });
  });

  test('without an app can be frozen, but its result cannot be read or revoked', async () => {
    const result = s('t').freeze({ taskId: 'a' });
    expect(result.id).toBe('a');
    for (const use of [() => result.get(), () => result.revoke()]) {
      await expect(use()).rejects.toThrow(InvalidSignatureError);
      await expect(use()).rejects.toThrow('the signature has no app');
    }
  });

  test('preserves unknown fields and options', () => {
    const data = wire({ chord_size: 3, options: { made_up: 1, stamped_headers: ['a'], a: 'b' } });
    expect(JSON.parse(JSON.stringify(signature(data)))).toEqual(data);
  });

  test('prepends args and overrides kwargs and options when it is cloned', () => {
    const copy = signature('t', { args: [2], kwargs: { a: 1, b: 1 }, priority: 1 }).clone(
      [1],
      { b: 2 },
      { priority: 2 },
    );
    expect([copy.args, copy.kwargs, copy.options]).toEqual([[1, 2], { a: 1, b: 2 }, { priority: 2 }]);
  });

  test('that is immutable ignores new arguments but accepts options', () => {
    const copy = signature('t', { args: [2], immutable: true }).clone([1], { b: 2 }, { priority: 2 });
    expect([copy.args, copy.kwargs, copy.options]).toEqual([[2], {}, { priority: 2 }]);
  });

  test('keeps its group id and stamps even if a call overrides them', () => {
    const stamped = signature('t', { groupId: 'g', stamps: { customer: 'a' } });
    expect(stamped.clone([], {}, { group_id: 'other', customer: 'b', queue: 'q' }).options).toEqual({
      group_id: 'g',
      customer: 'a',
      stamped_headers: ['customer'],
      queue: 'q',
    });
  });

  test('keeps its id when it is frozen a second time', () => {
    const frozen = s('t');
    const { id } = frozen.freeze({ rootId: 'r', parentId: 'p' });
    expect(frozen.freeze({ taskId: 'other' }).id).toBe(id);
    expect([frozen.id, frozen.rootId, frozen.parentId]).toEqual([id, 'r', 'p']);
  });

  test('rejects an unknown option and suggests the closest one', () => {
    expect(() => s('t').set({ countdwn: 5 } as never)).toThrow('unknown option "countdwn" (did you mean "countdown"?)');
  });

  test('ignores a duplicate callback', () => {
    const linked = s('t');
    linked.link(s('callback'));
    linked.link(s('callback'));
    expect(linked.options['link']).toHaveLength(1);
    expect(linked.flattenLinks().map(({ task }) => task)).toEqual(['t', 'callback']);
  });

  test('does not share its callbacks with a clone', () => {
    const original = s('t').onError(s('errback'));
    const copy = original.clone();
    copy.stamp({ customer: 'a' });
    expect(JSON.stringify(original)).not.toContain('customer');
    expect(JSON.stringify(copy.options['link_error'])).toContain('customer');
  });

  test('without an app cannot be sent, and the error suggests app.signature()', async () => {
    await expect(s('t').applyAsync()).rejects.toThrow(InvalidSignatureError);
    await expect(chain(s('a'), s('b')).applyAsync()).rejects.toThrow(/app\.signature\(\)/);
  });

  test('is required in a canvas: a task or an already sent call is rejected with a hint', () => {
    const task = new Celeriac('a').task('tasks.add', (x: number) => x);
    const isTask = 'signature: "tasks.add" is a task; write its call with .s(), as in add.s(2, 2)';
    for (const wrong of [
      () => chain(s('a'), task as never),
      () => chain(task as never),
      () => group([task as never]),
      () => chord([s('a')], task as never),
    ])
      expect(wrong).toThrow(new InvalidSignatureError(isTask));
    expect(() => s('a').link(task as never)).toThrow('link: "tasks.add" is a task');
    expect(() => s('a').pipe(task as never)).toThrow(isTask);
    expect(() => group([Promise.resolve() as never])).toThrow('write .s() instead of .delay()');
    expect(() => group('tasks.add' as never)).toThrow('must be an object, found "tasks.add"');
  });

  test.each([[s('a')], undefined, null, 5, {}])(
    'rejects the link %j, which would make workers discard the task',
    async (wrong) => {
      const app = new Celeriac('a');
      expect(() => s('t').link(wrong as never)).toThrow(/^link must /);
      expect(() => s('t').linkError(wrong as never)).toThrow(/^linkError must /);
      await expect(app.sendTask('t', { link: [wrong] })).rejects.toThrow(/^link must /);
      await expect(app.task('t', () => 1).apply({ linkError: [wrong] })).rejects.toThrow(/^linkError must /);
    },
  );

  test('links a task by its name alone, as Python does', () => {
    const linked = s('t');
    linked.link('callback' as never);
    expect(linked.flattenLinks().map(({ task }) => task)).toEqual(['t', 'callback']);
  });

  test('explains the correct usage if set() gets args or stamp() gets a string', () => {
    expect(() => s('t').set({ args: [1] } as never)).toThrow('to change arguments, use replace({ args, kwargs })');
    expect(() => s('t').stamp('c1' as never)).toThrow("stamp() takes stamps by name, such as { customer: 'c1' }");
  });

  test('is optional in maybeSignature, which returns null for null and undefined', () => {
    expect(maybeSignature(null)).toBeNull();
    expect(maybeSignature(undefined)).toBeNull();
  });
});

describe('canvas composition', () => {
  test('nested chains are flattened, and a group followed by a task becomes a chord', () => {
    expect((chain(s('a'), chain(s('b'), s('c'))) as Chain).tasks.map(({ task }) => task)).toEqual(['a', 'b', 'c']);
    expect(group(s('a'), s('b')).pipe(s('c'))).toBeInstanceOf(Chord);
    expect(chain(s('a'), group(s('b'), s('c')), s('d')).toString()).toBe('a() | %d([b(), c()])');
  });

  test('a chain of 10,000 tasks can be built and frozen', () => {
    const long = chain(Array.from({ length: 10_000 }, (_, n) => s('t', n))) as Chain;
    expect(long.tasks).toHaveLength(10_000);
    expect(long.freeze().parent).not.toBeNull();
  });

  test("a chain's result has the earlier tasks' results as its parents", () => {
    const canvas = chain(s('a'), s('b'), s('c')) as Chain;
    const result = canvas.freeze();
    expect([result.id, result.parent?.id, result.parent?.parent?.id]).toEqual(
      canvas.tasks.map(({ id }) => id).toReversed(),
    );
  });

  test('the chord size counts a nested chain by its last step and a nested chord by its body', () => {
    const header = group(s('a'), chain(s('b'), group(s('c'), s('d'))), chord([s('e'), s('f')], s('g')));
    expect(header.chordSize()).toBe(4);
  });

  test('an empty group or chain freezes to an empty result', () => {
    expect(group([]).freeze().results).toEqual([]);
    expect(
      chain([] as AnySignature[])
        .freeze()
        .taskIds(),
    ).toEqual([]);
  });

  test('chunks() requires a positive integer size', () => {
    expect(() => chunks(s('t'), [[1]], 0)).toThrow(InvalidSignatureError);
    expect(() => chunks(s('t'), [[1]], 1.5)).toThrow('chunks of "t" need a size of at least 1, found 1.5');
  });

  test('applyAsync on a group rejects link and linkError', async () => {
    const app = new Celeriac('t', { brokerUrl: 'redis://localhost:1' });
    await expect(group(app.signature('t')).applyAsync({ link: s('x') })).rejects.toThrow(
      'Cannot add link to group: use a chord',
    );
    await expect(group(app.signature('t')).applyAsync({ linkError: s('x') })).rejects.toThrow(TypeError);
  });

  test('a chord without a result backend is refused before anything is sent', async () => {
    const app = new Celeriac('t', { brokerUrl: 'redis://localhost:1' });
    const t = (): AnySignature => app.signature('t');
    await expect(chord([t()], t()).applyAsync()).rejects.toThrow(/result_backend/);
    await expect(chain(t(), group(t(), t()), t()).applyAsync()).rejects.toThrow(/result_backend/);
  });

  test('a chord without a body is refused', async () => {
    const bodiless = signature({
      ...wire({ task: 'celery.chord', subtask_type: 'chord' }),
      kwargs: { header: [wire()] },
    });
    await expect(bodiless.applyAsync()).rejects.toThrow('a chord needs a body');
  });
});

describe('deserializing a signature', () => {
  const tasks = (list: unknown): Record<string, unknown> =>
    wire({ task: 'celery.chain', subtask_type: 'chain', kwargs: { tasks: list } });

  test.each<[string, unknown, string | RegExp]>([
    ['a number', 7, 'signature must be an object, found 7'],
    ['a list', [1], 'signature must be an object, found an array'],
    ['an object without a task', {}, 'signature must name its task, found nothing'],
    ['a task that is a number', { task: 7 }, 'signature must name its task, found 7'],
    ['an empty task', { task: '' }, 'signature must name its task, found ""'],
    ['args that are a string', wire({ args: 'ab' }), 'signature of "t": args must be an array or null, found "ab"'],
    ['kwargs that are a list', wire({ kwargs: [] }), 'kwargs must be an object or null, found an array'],
    ['options that are a number', wire({ options: 7 }), 'options must be an object or null, found 7'],
    ['a subtask type that is a number', wire({ subtask_type: 7 }), 'subtask_type must be a string or null, found 7'],
    [
      'an unknown subtask type',
      wire({ subtask_type: 'tree' }),
      /unknown subtask_type "tree" \(known: chain, group, chord/,
    ],
    [
      'a subtask type named like a member of Object.prototype',
      wire({ subtask_type: 'constructor' }),
      'unknown subtask_type "constructor"',
    ],
    ['a chain without tasks', wire({ subtask_type: 'chain' }), 'tasks must be an array of signatures, found null'],
    ['a chain of numbers', tasks([1]), 'task 0 of chain must be an object, found 1'],
    ['a chain of an unnamed task', tasks([wire(), {}]), 'task 1 of chain must name its task'],
    [
      'a chord without a header',
      wire({ subtask_type: 'chord', kwargs: { body: wire() } }),
      'header must be a group or an array',
    ],
    [
      'a chord with an invalid body',
      wire({ subtask_type: 'chord', kwargs: { header: [], body: 7 } }),
      'body of chord must be an object',
    ],
    [
      'a map without items',
      wire({ subtask_type: 'xmap', kwargs: { task: wire() } }),
      'it must be an array, found nothing',
    ],
    [
      'chunks of size 0',
      wire({ subtask_type: 'chunks', kwargs: { task: wire(), it: [], n: 0 } }),
      'need a size of at least 1',
    ],
  ])('rejects %s', (_what, data, message) => {
    expect(() => maybeSignature(data)).toThrow(InvalidSignatureError);
    expect(() => maybeSignature(data)).toThrow(message);
  });

  test('uses empty defaults for missing fields', () => {
    const read = signature({ task: 't', args: null, options: null });
    expect(JSON.parse(JSON.stringify(read))).toEqual(wire());
  });

  test.each(['chain', 'group', 'chord'])('rejects a %s nested 10,000 deep without a stack overflow', (subtask) => {
    let data: Record<string, unknown> = wire();
    for (let depth = 0; depth < 10_000; depth += 1) {
      const kwargs = subtask === 'chord' ? { header: [wire()], body: data } : { tasks: [data] };
      data = wire({ task: `celery.${subtask}`, subtask_type: subtask, kwargs });
    }
    expect(() => signature(data)).toThrow(InvalidSignatureError);
    expect(() => signature(data)).toThrow('nested more than 200 levels deep');
  });

  test('has a depth limit that also applies to signatures nested in code', () => {
    expect(() => {
      let canvas: AnySignature = s('t');
      for (let depth = 0; depth < 10_000; depth += 1) canvas = chord([canvas], s('body'));
    }).toThrow(InvalidSignatureError);
    const first = s('t');
    let last = first;
    for (let depth = 0; depth < 10_000; depth += 1) last = last.link(s('t', depth));
    expect(() => first.clone()).toThrow('nested more than 200 levels deep');
    // The error does not affect the next clone.
    expect(s('t').onError(s('e')).clone().task).toBe('t');
  });

  test('does not let __proto__ pollute any prototype', () => {
    const data = JSON.parse(
      '{"task": "t", "__proto__": {"polluted": 1}, "kwargs": {"__proto__": {"polluted": 1}}}',
    ) as object;
    const read = signature(data as Record<string, unknown>);
    expect(({} as Record<string, unknown>)['polluted']).toBeUndefined();
    expect(read.toJSON()['polluted']).toBeUndefined();
  });
});

describe('a canvas is rendered', () => {
  const canvas = (): AnySignature => chain(s('a', 1), group(s('b'), s('c').onError(s('e'))), s('d'));

  test('as a tree', () => {
    expect(treeLines(canvasTree(canvas())).join('\n')).toBe(
      ['chain', '  a(1)', '  chord', '    b()', '    c()', '      error: e()', '    body: d()'].join('\n'),
    );
    expect(treeLines(canvasTree(group([])))).toEqual(['group']);
  });

  test('as a graph in DOT', () => {
    const dot = canvasGraph(canvas()).toDot();
    expect(dot).toMatch(/^digraph dependencies \{/);
    const label = new Map([...dot.matchAll(/"([^"]+)" \[label="([^"]+)"/g)].map(([, id, text]) => [id, text]));
    const edges = [...dot.matchAll(/"([^"]+)" -> "([^"]+)"/g)].map(([, a, b]) => `${label.get(a)} ${label.get(b)}`);
    expect(edges.toSorted()).toEqual(['a(1) b()', 'a(1) c()', 'b() d()', 'c() d()', 'c() e()']);
    expect(dot).toContain('label="error", style="dashed"');
  });

  test('in DOT with quotes and backslashes escaped', () => {
    expect(canvasGraph(s('t', 'a "b" \\ c')).toDot()).toContain(String.raw`label="t('a \"b\" \\\\ c')"`);
  });

  test("as a string that lists a group's tasks", () => {
    expect(String(group(s('a'), s('b')))).toBe('group([a(), b()])');
    expect(group(s('a'))).toBeInstanceOf(Group);
  });
});

describe('immutability', () => {
  const flags = (canvas: unknown): boolean[] => (canvas as Group).tasks.map((task) => task.immutable);

  test.each<[string, AnySignature]>([
    ['group', group(s('x'), s('y'))],
    ['chord', chord([s('x'), s('y')], s('body'))],
  ])("a group's link() makes its copy of a %s immutable, and leaves the original unchanged", (_kind, callback) => {
    callback.freeze();
    const linked = group(s('a'), s('b'));
    linked.link(callback);
    const [copy] = (linked.tasks[0]?.options['link'] ?? []) as unknown[];
    expect(flags(copy)).toEqual([true, true]);
    expect(flags(callback)).toEqual([false, false]);
  });

  test('set({ immutable }) applies to the members of a group, and to the header but not the body of a chord', () => {
    const members = group(s('a'), s('b')).set({ immutable: true });
    expect(flags(members)).toEqual([true, true]);
    expect(flags(members.set({ immutable: false }))).toEqual([false, false]);
    const joined = chord([s('a'), s('b')], s('body')).set({ immutable: true });
    expect(flags(joined)).toEqual([true, true]);
    expect((joined as unknown as Chord).body?.immutable).toBe(false);
  });
});

test('a group with more members than a call can have arguments is frozen and drawn, also inside another', () => {
  const members = Array.from({ length: 130_000 }, () => s('t'));
  const outer = group([s('first'), group(members)]);
  expect(outer.freeze().results).toHaveLength(130_001);
  expect(canvasTree(outer).children).toHaveLength(130_001);
});
