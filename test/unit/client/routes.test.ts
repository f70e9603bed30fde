import { describe, expect, test } from '@jest/globals';
import { Routes } from '../../../src/client/routes.ts';
import { ConfigError } from '../../../src/errors.ts';

const routed = (setting: unknown, name: string, options: Record<string, unknown> = {}): unknown =>
  new Routes(setting).apply(name, options);

describe('task_routes', () => {
  test.each([
    ['a name', { 'feed.import': 'feeds' }, 'feed.import', { queue: 'feeds' }],
    ['an unlisted name has no route', { 'feed.import': 'feeds' }, 'feed.export', {}],
    ['a pattern', { 'feed.*': { queue: 'feeds' } }, 'feed.import', { queue: 'feeds' }],
    ['a pattern must match the whole name', { '*.import': 'q' }, 'feed.import.all', {}],
    ['an exact name wins over a pattern', { 'feed.*': 'all', 'feed.import': 'one' }, 'feed.import', { queue: 'one' }],
    ['the first matching pattern wins', { 'f*': 'first', 'feed.*': 'second' }, 'feed.import', { queue: 'first' }],
    ['a key without a star is not a pattern', { 'fee?.import': 'q' }, 'feed.import', {}],
    ['a pattern with a star may contain brackets', { 'fee[cd].*': 'q' }, 'feed.import', { queue: 'q' }],
    ['pairs', [['feed.*', 'feeds']], 'feed.import', { queue: 'feeds' }],
    ["pairs in Celery's nested format", [[[/(video|image)\.tasks\..*/, 'media']]], 'image.tasks.x', { queue: 'media' }],
    ['a regular expression must match from the start', [[/tasks\./, 'q']], 'image.tasks.x', {}],
    ['a regular expression with the g flag', [[/tasks\./g, 'q']], 'tasks.x', { queue: 'q' }],
    ['a Map', new Map<unknown, unknown>([[/t/, 'q']]), 'tasks.x', { queue: 'q' }],
    ['the first matching router wins', [{ a: 'one' }, { a: 'two', b: 'three' }], 'b', { queue: 'three' }],
    [
      'a route with every supported field',
      { a: { exchange: 'e', routing_key: 'k', priority: 3, serializer: 'yaml', delivery_mode: 1 } },
      'a',
      { exchange: 'e', routingKey: 'k', priority: 3, serializer: 'yaml', deliveryMode: 1 },
    ],
    ['nothing', null, 'a', {}],
  ])('resolves the route: %s', (_what, setting, name, expected) => {
    const routes = new Routes(setting);
    expect(routes.apply(name, {})).toEqual(expected);
    // The second lookup uses the cache.
    expect(routes.apply(name, {})).toEqual(expected);
  });

  test('queue names are trimmed, and a priority may be a string', () => {
    const routes = new Routes({ a: ' mails ', b: { queue: 'mails\u00A0', priority: '3' } });
    expect([routes.apply('a', {}), routes.apply('b', {})]).toEqual([
      { queue: 'mails' },
      { queue: 'mails', priority: 3 },
    ]);
  });

  test("the caller's options override the route, unless they are undefined", () => {
    expect(routed({ a: { queue: 'q', priority: 3 } }, 'a', { queue: 'mine', priority: undefined, args: [1] })).toEqual({
      queue: 'mine',
      priority: 3,
      args: [1],
    });
  });

  test('a router function is called for each message, with its name, arguments and options', () => {
    const calls: unknown[] = [];
    const routes = new Routes([
      (...given: unknown[]) => {
        calls.push(given);
        return given[0] === 'a' && (given[1] as number[])[0] === 1 ? { queue: 'ones', routing_key: 'k' } : null;
      },
      { a: 'others' },
    ]);
    const options = { args: [1], kwargs: { x: 2 }, countdown: 3 };
    expect(routes.apply('a', options)).toEqual({ queue: 'ones', routingKey: 'k', ...options });
    expect(routes.apply('a', { args: [2] })).toEqual({ queue: 'others', args: [2] });
    expect(calls).toEqual([
      ['a', [1], { x: 2 }, options],
      ['a', [2], {}, { args: [2] }],
    ]);
  });

  test('an error thrown by a router function reaches the caller', () => {
    expect(() =>
      routed(() => {
        throw new RangeError('no such tenant');
      }, 'a'),
    ).toThrow(new RangeError('no such tenant'));
  });

  test.each([
    [{ a: { queu: 'x' } }, 'task_routes, "a": a route has no field "queu", did you mean "queue"?'],
    [{ a: { queue: 3 } }, 'task_routes, "a": queue must be a string, not 3'],
    [{ a: { priority: 'high' } }, 'task_routes, "a": priority must be a whole number, not "high"'],
    [{ a: 3 }, `task_routes, "a": a route is a queue's name or a dict with queue, routing_key ..., not 3`],
    [['proj.routers:route'], 'task_routes: give the router itself, not its name "proj.routers:route"'],
    [7, 'task_routes must be a dict of task names or patterns, a function, or a list of those, not 7'],
    [[[['a', 'b'], 'c']], 'task_routes: "c" is not a pair of a task name and a route'],
  ])('%j is refused', (setting, message) => {
    expect(() => new Routes(setting)).toThrow(new ConfigError(message));
  });

  test('a router function that returns an invalid route causes an error', () => {
    expect(() => routed(() => 5, 'a')).toThrow('the router for task "a": a route is');
  });

  test('routing still works after 25,000 distinct task names', () => {
    const routes = new Routes({ '*': 'q' });
    for (let i = 0; i < 25_000; i++) routes.apply(`task.${i}`, {});
    expect(routes.apply('task.1', {})).toEqual({ queue: 'q' });
  });
});
