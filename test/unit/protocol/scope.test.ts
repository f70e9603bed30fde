import { expect, test } from '@jest/globals';
import { scopedKey, scopeOf } from '../../../src/protocol/scope.ts';
import { Uuid } from '../../../src/protocol/values/typed-values.ts';

type Headers = Record<string, unknown>;

const config = { celeriacScopeHeaders: ['a', 'b', 'constructor'] };
const ID = '4e196aa4-0141-4601-8138-7aa33db0f577';

test('without the setting, a message has no scope and its keys are unchanged', () => {
  expect(scopedKey({ celeriacScopeHeaders: [] }, { a: 'x' }, '7')).toBe('7');
  expect(scopeOf({ celeriacScopeHeaders: [] }, { a: 'x' })).toBeUndefined();
});

test('a key does not depend on the order of the setting, or on other headers', () => {
  expect(scopedKey({ celeriacScopeHeaders: ['b', 'a'] }, { b: 2, a: 'x', c: 3 }, '7')).toBe('@a=x&b=2/7');
});

test.each<[Headers, Headers]>([
  [{ a: 7 }, { a: '7' }],
  [{ a: new Uuid(ID) }, { a: ID }],
  [{ a: null }, {}],
  [{ headers: { a: 'x' } }, { a: 'x' }],
  [{ headers: { a: 'x', b: 'x' }, a: 'y', b: null }, { a: 'y' }],
])('%j and %j are the same scope', (one, other) => {
  expect(scopedKey(config, one, '')).toBe(scopedKey(config, other, ''));
});

test('no value or argument can imitate another scope, and long scopes give short keys', () => {
  const long = 'x'.repeat(1000);
  const values = [
    '',
    'x',
    'x/',
    'x%2F',
    'x&b=y',
    'null',
    0,
    false,
    { id: 1 },
    { id: 2 },
    ['x'],
    '\uD800',
    long,
    `${long}y`,
  ];
  const scopes = [{}, { b: 'x' }, { a: 'x', b: 'y' }, ...values.map((a) => ({ a }))];
  const keys = scopes.flatMap((scope) => ['7', '/7', '@a=x/7', 'a=x/7'].map((key) => scopedKey(config, scope, key)));
  expect(new Set(keys).size).toBe(keys.length);
  expect(keys.filter((key) => key.length > 150)).toEqual([]);
});
