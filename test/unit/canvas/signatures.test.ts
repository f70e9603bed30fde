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
import { treeText } from '../../../src/util/values/graph.ts';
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
  test('is JSON as Python writes it', () => {
    expect(dumps(signature('tasks.add', { args: [1, 2], kwargs: { z: 3 }, countdown: 5, timeLimit: 9 }))).toBe(
      '{"task": "tasks.add", "args": [1, 2], "kwargs": {"z": 3}, "options": {"countdown": 5, "time_limit": 9}, "subtask_type": null, "immutable": false}',
    );
  });

  test('keeps what it does not know, and gives it back', () => {
    const data = wire({ chord_size: 3, options: { made_up: 1, stamped_headers: ['a'], a: 'b' } });
    expect(JSON.parse(JSON.stringify(signature(data)))).toEqual(data);
  });

  test('merges arguments before its own, keywords and options over them', () => {
    const copy = signature('t', { args: [2], kwargs: { a: 1, b: 1 }, priority: 1 }).clone(
      [1],
      { b: 2 },
      { priority: 2 },
    );
    expect([copy.args, copy.kwargs, copy.options]).toEqual([[1, 2], { a: 1, b: 2 }, { priority: 2 }]);
  });

  test('that is immutable takes options only', () => {
    const copy = signature('t', { args: [2], immutable: true }).clone([1], { b: 2 }, { priority: 2 });
    expect([copy.args, copy.kwargs, copy.options]).toEqual([[2], {}, { priority: 2 }]);
  });

  test('keeps its group and its stamps, whatever a call says', () => {
    const stamped = signature('t', { groupId: 'g', stamps: { customer: 'a' } });
    expect(stamped.clone([], {}, { group_id: 'other', customer: 'b', queue: 'q' }).options).toEqual({
      group_id: 'g',
      customer: 'a',
      stamped_headers: ['customer'],
      queue: 'q',
    });
  });

  test('is frozen once', () => {
    const frozen = s('t');
    const { id } = frozen.freeze({ rootId: 'r', parentId: 'p' });
    expect(frozen.freeze({ taskId: 'other' }).id).toBe(id);
    expect([frozen.id, frozen.rootId, frozen.parentId]).toEqual([id, 'r', 'p']);
  });

  test('is told the nearest option for one that is none', () => {
    expect(() => s('t').set({ countdwn: 5 } as never)).toThrow('unknown option "countdwn" (did you mean "countdown"?)');
  });

  test('links a callback once', () => {
    const linked = s('t');
    linked.link(s('callback'));
    linked.link(s('callback'));
    expect(linked.options['link']).toHaveLength(1);
    expect(linked.flattenLinks().map(({ task }) => task)).toEqual(['t', 'callback']);
  });

  test('has callbacks of its own in a copy', () => {
    const original = s('t').onError(s('errback'));
    const copy = original.clone();
    copy.stamp({ customer: 'a' });
    expect(JSON.stringify(original)).not.toContain('customer');
    expect(JSON.stringify(copy.options['link_error'])).toContain('customer');
  });

  test('without an app is not sent, and says how it could be', async () => {
    await expect(s('t').applyAsync()).rejects.toThrow(InvalidSignatureError);
    await expect(chain(s('a'), s('b')).applyAsync()).rejects.toThrow(/app\.signature\(\)/);
  });

  test('is not the task itself, nor a call that was sent', () => {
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
    'links no %j, which workers would discard the task for',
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

  test('says what sets arguments, and what stamps are', () => {
    expect(() => s('t').set({ args: [1] } as never)).toThrow('to change arguments, use replace({ args, kwargs })');
    expect(() => s('t').stamp('c1' as never)).toThrow("stamp() takes stamps by name, such as { customer: 'c1' }");
  });

  test('null is no signature, and stays null', () => {
    expect(maybeSignature(null)).toBeNull();
    expect(maybeSignature(undefined)).toBeNull();
  });
});

describe('what is composed', () => {
  test('a chain of chains is one chain, a group before a task a chord', () => {
    expect((chain(s('a'), chain(s('b'), s('c'))) as Chain).tasks.map(({ task }) => task)).toEqual(['a', 'b', 'c']);
    expect(group(s('a'), s('b')).pipe(s('c'))).toBeInstanceOf(Chord);
    expect(chain(s('a'), group(s('b'), s('c')), s('d')).toString()).toBe('a() | %d([b(), c()])');
  });

  test('a chain of 10,000 tasks is put together at once', () => {
    const long = chain(Array.from({ length: 10_000 }, (_, n) => s('t', n))) as Chain;
    expect(long.tasks).toHaveLength(10_000);
    expect(long.freeze().parent).not.toBeNull();
  });

  test('the result of a chain has the links before it as its parents', () => {
    const canvas = chain(s('a'), s('b'), s('c')) as Chain;
    const result = canvas.freeze();
    expect([result.id, result.parent?.id, result.parent?.parent?.id]).toEqual(
      canvas.tasks.map(({ id }) => id).toReversed(),
    );
  });

  test('a chord counts its header: chains by their last part, chords by their body', () => {
    const header = group(s('a'), chain(s('b'), group(s('c'), s('d'))), chord([s('e'), s('f')], s('g')));
    expect(header.chordSize()).toBe(4);
  });

  test('an empty group or chain is none that could fail', () => {
    expect(group([]).freeze().results).toEqual([]);
    expect(
      chain([] as AnySignature[])
        .freeze()
        .taskIds(),
    ).toEqual([]);
  });

  test('chunks need a size', () => {
    expect(() => chunks(s('t'), [[1]], 0)).toThrow(InvalidSignatureError);
    expect(() => chunks(s('t'), [[1]], 1.5)).toThrow('chunks of "t" need a size of at least 1, found 1.5');
  });

  test('a group takes no callbacks at the call', async () => {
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

describe('signatures from the wire', () => {
  const tasks = (list: unknown): Record<string, unknown> =>
    wire({ task: 'celery.chain', subtask_type: 'chain', kwargs: { tasks: list } });

  test.each<[string, unknown, string | RegExp]>([
    ['a number', 7, 'signature must be an object, found 7'],
    ['a list', [1], 'signature must be an object, found an array'],
    ['nothing of a task', {}, 'signature must name its task, found nothing'],
    ['a task that is a number', { task: 7 }, 'signature must name its task, found 7'],
    ['an empty task', { task: '' }, 'signature must name its task, found ""'],
    ['args that are a text', wire({ args: 'ab' }), 'signature of "t": args must be an array or null, found "ab"'],
    ['kwargs that are a list', wire({ kwargs: [] }), 'kwargs must be an object or null, found an array'],
    ['options that are a number', wire({ options: 7 }), 'options must be an object or null, found 7'],
    ['a subtask type that is a number', wire({ subtask_type: 7 }), 'subtask_type must be a string or null, found 7'],
    [
      'an unknown subtask type',
      wire({ subtask_type: 'tree' }),
      /unknown subtask_type "tree" \(known: chain, group, chord/,
    ],
    ['a subtask type of every object', wire({ subtask_type: 'constructor' }), 'unknown subtask_type "constructor"'],
    ['a chain without tasks', wire({ subtask_type: 'chain' }), 'tasks must be an array of signatures, found null'],
    ['a chain of numbers', tasks([1]), 'task 0 of chain must be an object, found 1'],
    ['a chain of an unnamed task', tasks([wire(), {}]), 'task 1 of chain must name its task'],
    [
      'a chord without a header',
      wire({ subtask_type: 'chord', kwargs: { body: wire() } }),
      'header must be a group or an array',
    ],
    [
      'a chord of a wrong body',
      wire({ subtask_type: 'chord', kwargs: { header: [], body: 7 } }),
      'body of chord must be an object',
    ],
    [
      'a map without items',
      wire({ subtask_type: 'xmap', kwargs: { task: wire() } }),
      'it must be an array, found nothing',
    ],
    [
      'chunks of no size',
      wire({ subtask_type: 'chunks', kwargs: { task: wire(), it: [], n: 0 } }),
      'need a size of at least 1',
    ],
  ])('%s', (_what, data, message) => {
    expect(() => maybeSignature(data)).toThrow(InvalidSignatureError);
    expect(() => maybeSignature(data)).toThrow(message);
  });

  test('what is missing is empty', () => {
    const read = signature({ task: 't', args: null, options: null });
    expect(JSON.parse(JSON.stringify(read))).toEqual(wire());
  });

  test.each(['chain', 'group', 'chord'])('a %s nested 10,000 deep is an error and no stack overflow', (subtask) => {
    let data: Record<string, unknown> = wire();
    for (let depth = 0; depth < 10_000; depth += 1) {
      const kwargs = subtask === 'chord' ? { header: [wire()], body: data } : { tasks: [data] };
      data = wire({ task: `celery.${subtask}`, subtask_type: subtask, kwargs });
    }
    expect(() => signature(data)).toThrow(InvalidSignatureError);
    expect(() => signature(data)).toThrow('nested more than 200 levels deep');
  });

  test('what a loop nests without end is an error where it goes too deep', () => {
    expect(() => {
      let canvas: AnySignature = s('t');
      for (let depth = 0; depth < 10_000; depth += 1) canvas = chord([canvas], s('body'));
    }).toThrow(InvalidSignatureError);
    const first = s('t');
    let last = first;
    for (let depth = 0; depth < 10_000; depth += 1) last = last.link(s('t', depth));
    expect(() => first.clone()).toThrow('nested more than 200 levels deep');
    // The next one is none the worse for it.
    expect(s('t').onError(s('e')).clone().task).toBe('t');
  });

  test('a name of every object is data like any other', () => {
    const data = JSON.parse(
      '{"task": "t", "__proto__": {"polluted": 1}, "kwargs": {"__proto__": {"polluted": 1}}}',
    ) as object;
    const read = signature(data as Record<string, unknown>);
    expect(({} as Record<string, unknown>)['polluted']).toBeUndefined();
    expect(read.toJSON()['polluted']).toBeUndefined();
  });
});

describe('a canvas for people', () => {
  const canvas = (): AnySignature => chain(s('a', 1), group(s('b'), s('c').onError(s('e'))), s('d'));

  test('as a tree', () => {
    expect(treeText(canvasTree(canvas()))).toBe(
      ['chain', '  a(1)', '  chord', '    b()', '    c()', '      error: e()', '    body: d()'].join('\n'),
    );
    expect(treeText(canvasTree(group([])))).toBe('group');
  });

  test('as a graph in DOT', () => {
    const dot = canvasGraph(canvas()).toDot();
    expect(dot).toMatch(/^digraph dependencies \{/);
    const label = new Map([...dot.matchAll(/"([^"]+)" \[label="([^"]+)"/g)].map(([, id, text]) => [id, text]));
    const edges = [...dot.matchAll(/"([^"]+)" -> "([^"]+)"/g)].map(([, a, b]) => `${label.get(a)} ${label.get(b)}`);
    expect(edges.toSorted()).toEqual(['a(1) b()', 'a(1) c()', 'b() d()', 'c() d()', 'c() e()']);
    expect(dot).toContain('label="error", style="dashed"');
  });

  test('quotes what DOT would read otherwise', () => {
    expect(canvasGraph(s('t', 'a "b" \\ c')).toDot()).toContain(String.raw`label="t('a \"b\" \\\\ c')"`);
  });

  test('a group is what it holds', () => {
    expect(String(group(s('a'), s('b')))).toBe('group([a(), b()])');
    expect(group(s('a'))).toBeInstanceOf(Group);
  });
});
