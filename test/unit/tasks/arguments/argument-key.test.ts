import { describe, expect, test } from '@jest/globals';
import { runInThisContext } from 'node:vm';
import { z } from 'zod';
import { ConfigError } from '../../../../src/errors.ts';
import { DateTime, Uuid } from '../../../../src/protocol/values/typed-values.ts';
import { BadKey, checkKeyNames, isKeyNames, keyReader } from '../../../../src/tasks/arguments/argument-key.ts';
import { keyText } from '../../../../src/tasks/arguments/key-text.ts';
import { defineTask } from '../../../support/define-task.ts';

const task = defineTask('tasks.export', {}, (tenant_id: string, order: object, page = 1) => [tenant_id, order, page]);
const schema = z.object({ tenant_id: z.string(), page: z.number() });
const withSchema = defineTask('tasks.page', { args: schema }, (input: object) => input);

const reasonOf = (key: string | BadKey): string => (key instanceof BadKey ? key.reason : `a key: ${key}`);

test.each<[handler: (...args: never[]) => unknown, by: string, key: string]>([
  [(page = -1) => page, 'page', '-1'],
  [(full = false) => full, 'full', 'false'],
  [(tags = []) => tags, 'tags', keyText([])],
  [(region = 'eu') => region, 'region', 'eu'],
  [(where = { shop: { ids: [7] } }) => where, 'where.shop.ids.0', '7'],
  [(region = process.title) => region, 'region', 'has no argument region'],
])('omitting an argument gives the same limit or unique key as passing its literal default: %s', (handler, by, key) => {
  const read = keyReader(by, defineTask('tasks.defaults', {}, handler));
  const found = read([], {});
  expect(found instanceof BadKey ? found.reason : found).toBe(key);
  // Null is a value, not an omission.
  expect(read([null], {})).toBeInstanceOf(BadKey);
});

test.each<[params: string[] | undefined, by: string]>([
  [undefined, 'ids'],
  [['shop', '*ids'], 'ids'],
  [['shop', '**options'], 'options'],
])('a parameter that takes the remaining arguments is a key: %j', (params, by) => {
  const handler = (shop: string, ...ids: unknown[]) => [shop, ids];
  const read = keyReader(by, defineTask('tasks.rest', params === undefined ? {} : { params }, handler));
  const keyOf = (shop: string, id: number) => (by === 'ids' ? read([shop, id, 9], {}) : read([], { shop, id }));
  expect(keyOf('a', 1)).toEqual(expect.any(String));
  expect(keyOf('a', 1)).toBe(keyOf('b', 1));
  expect(keyOf('a', 1)).not.toBe(keyOf('a', 2));
});

describe("keyReader derives a limit or unique key from a call's arguments", () => {
  test.each([
    ['by keyword', 'tenant_id', [], { tenant_id: 'acme' }, 'acme'],
    ['by position', 'tenant_id', ['acme'], {}, 'acme'],
    ['from a position given as a string', '2', ['acme', {}, 7], {}, '7'],
    ['from a position given as a number', 0, ['acme'], {}, 'acme'],
    ['from a nested property', 'order.customer.id', ['acme', { customer: { id: 7 } }], {}, '7'],
    ['from an item of a list', 'order.0', ['acme', ['first']], {}, 'first'],
    ['from several', ['tenant_id', 'page'], ['a,b', {}], { page: 2 }, 'a%2Cb,2'],
    ['from a number, as its string form', 'tenant_id', [7], {}, '7'],
    [
      'from a UUID',
      'tenant_id',
      [new Uuid('12345678123456781234567812345678')],
      {},
      '12345678-1234-5678-1234-567812345678',
    ],
    [
      'from a Python datetime',
      'tenant_id',
      [new DateTime('2026-01-02T03:04:05.000006')],
      {},
      '2026-01-02T03:04:05.000006',
    ],
    ['from a Date', 'tenant_id', [new Date(0)], {}, '1970-01-01T00:00:00.000Z'],
    ['from an empty string', 'tenant_id', [''], {}, ''],
    ['from a string with a lone surrogate', 'tenant_id', ['a\ud800'], {}, 'a\ufffd'],
  ])('%s', (_what, by, args, kwargs, key) => {
    expect(keyReader(by, task)(args, kwargs)).toBe(key);
  });

  test('from a schema task that is called by position, by keyword or with one object', () => {
    const read = keyReader('tenant_id', withSchema);
    expect(read(['acme', 1], {})).toBe('acme');
    expect(read([], { tenant_id: 'acme' })).toBe('acme');
    expect(read([{ tenant_id: 'acme', page: 1 }], {})).toBe('acme');
  });

  test.each(['tenantId', 'tenant_id'])('from a camelCase or snake_case keyword when the key is named %s', (by) => {
    const own = defineTask('tasks.own', { limits: { concurrency: 1, by } }, (tenantId: string) => tenantId);
    for (const kwargs of [{ tenantId: 'acme' }, { tenant_id: 'acme' }])
      expect(keyReader(by, own)([], kwargs)).toBe('acme');
    expect(keyReader(by, own)(['acme'], {})).toBe('acme');
  });

  test("only from keywords if the task's parameters are unknown", () => {
    expect(keyReader('tenant_id')([], { tenant_id: 'acme' })).toBe('acme');
    expect(keyReader('tenant_id')(['acme'], {})).toBeInstanceOf(BadKey);
  });

  test('with commas escaped, so that different values never collide', () => {
    const read = keyReader(['tenant_id', 'order'], task);
    expect(read(['a,b', 'c'], {})).not.toBe(read(['a', 'b,c'], {}));
    expect(read(['a%2Cb', 'c'], {})).not.toBe(read(['a,b', 'c'], {}));
  });
});

test.each([
  ['missing', {}, 'has no argument tenant_id'],
  ['null', { tenant_id: null }, 'has null in its argument tenant_id'],
  ['a set', { tenant_id: new Set([1]) }, 'has a value that JSON cannot hold in its argument tenant_id'],
])('keyReader rejects a value that is %s, and gives the reason', (_what, kwargs, reason) => {
  expect(reasonOf(keyReader('tenant_id', task)([], kwargs))).toBe(reason);
});

test('keyReader ignores inherited properties', () => {
  expect(keyReader('constructor', task)([], {})).toBeInstanceOf(BadKey);
  expect(keyReader('order.length.constructor', task)(['a', []], {})).toBeInstanceOf(BadKey);
});

test('checkKeyNames rejects an unknown argument name and suggests the closest one', () => {
  expect(() => checkKeyNames('tasks.export', 'limits.by', 'tenant', task)).toThrow(
    new ConfigError(
      'task "tasks.export": limits.by names "tenant", which is not one of its arguments (its arguments are tenant_id, order, page)',
    ),
  );
  expect(() => checkKeyNames('tasks.page', 'limits.by', ['page', 'tenant_ids'], withSchema)).toThrow(
    'did you mean "tenant_id"?',
  );
  expect(() => checkKeyNames('tasks.export', 'limits.by', ['order.customer', '2'], task)).not.toThrow();
  const open = defineTask('tasks.any', { params: ['x', '**options'] }, () => 0);
  expect(() => checkKeyNames('tasks.any', 'limits.by', 'tenant_id', open)).not.toThrow();
});

test('checkKeyNames suggests the path to a field of a destructured parameter', () => {
  const rebuild = defineTask('rebuild', {}, (_region: string, { shop }: { shop: { id: number } }) => shop.id);
  expect(() => checkKeyNames('rebuild', 'unique.by', 'shop.id', rebuild)).toThrow(
    '(its arguments are _region, arg1; for a field of a destructured argument, write "arg1.shop.id")',
  );
  expect(keyReader('arg1.shop.id', rebuild)(['eu', { shop: { id: 7 } }], {})).toBe('7');
});

test.each([
  ['tenant_id', true],
  [['a', 'b.c'], true],
  ['', false],
  ['a..b', false],
  [[], true],
  [0, true],
  [['a', 7], true],
  [-1, false],
  [1.5, false],
  [['a', null], false],
])('isKeyNames(%j) returns %s', (value, is) => {
  expect(isKeyNames(value)).toBe(is);
});

describe('a name that a minifier may have replaced', () => {
  const define = (source: string, options = {}) => defineTask('imports.run', options, runInThisContext(source));
  const advice = 'if the code was minified, name them with the option params';

  test.each(['async e=>e', '(d,t=Date.now())=>d', '({id:e},t)=>e', '(e, t) => e'])('is explained for %s', (source) => {
    expect(() => checkKeyNames('imports.run', 'unique.by', 'id', define(source))).toThrow(advice);
    expect(() => define(source, { cache: { key: 'shop:{id}' } })).toThrow(advice);
  });

  test('is explained at the call if the handler has a rest parameter', () => {
    expect(keyReader('shopId', define('(e,...t)=>e'))(['s1'], {})).toMatchObject({
      reason: expect.stringContaining(advice),
    });
  });

  test('is not suspected if the task has params, or the name is an index', () => {
    expect(() => checkKeyNames('t', 'by', 'shop', define('e=>e', { params: ['id'] }))).toThrow(
      '(its arguments are id)',
    );
    expect(() => checkKeyNames('t', 'by', 3, define('e=>e'))).toThrow(/arguments \((?!its parameters)/);
  });
});

test('a key of several arguments is hashed if they are too long together', () => {
  const half = 'x'.repeat(128);
  const read = keyReader(['tenant_id', 'page'], task);
  expect(read([half, {}, half.slice(1)], {})).toBe(`${half},${half.slice(1)}`);
  expect(read([half, {}, half], {})).toMatch(/^#[\da-f]{64}$/u);
});

test('a key that lacks some of its parts keeps the others, apart from every complete key', () => {
  const read = keyReader(['tenant_id', 'order'], task);
  expect(read(['acme', null], {})).toMatchObject({ reason: 'has null in its argument order', partialKey: 'acme,%' });
  expect(read(['acme', '%'], {})).toBe('acme,%25');
  expect(read([], {})).toMatchObject({ reason: 'has no argument tenant_id', partialKey: null });
});
