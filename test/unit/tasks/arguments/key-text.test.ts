import { expect, test } from '@jest/globals';
import { DateTime, Decimal, Uuid } from '../../../../src/protocol/values/typed-values.ts';
import { keyName, keyText } from '../../../../src/tasks/arguments/key-text.ts';

const UUID = '12345678-1234-5678-1234-567812345678';
const TIME = '2026-01-02T03:04:05.000006';

test('a text of up to 256 characters is its own key, and a longer one is hashed', () => {
  expect(keyText('x'.repeat(256))).toBe('x'.repeat(256));
  expect(keyText('x'.repeat(257))).toMatch(/^#[\da-f]{64}$/u);
});

test('a digest never changes, because other workers have stored it', () => {
  expect(keyText({ b: [1, null], a: 'é' })).toBe('#fa668f1b387ee0466e507ba75598bbafca5fbc05f5d6a9522d7f7fae37edbe83');
});

test.each([
  ['the order of their keys', { a: 1, b: { c: 2, d: 3 } }, { b: { d: 3, c: 2 }, a: 1 }],
  ['an undefined field', { a: 1, b: undefined }, { a: 1 }],
  ['being a Map', new Map([[1, 'a']]), { 1: 'a' }],
  ["Python's types", [7, new Uuid(UUID), new Decimal('1.10'), new DateTime(TIME)], ['7', UUID, '1.10', TIME]],
])('values that differ only in %s have the same key', (_what, a, b) => {
  expect(keyText(a)).toBe(keyText(b));
});

test('different values have different keys', () => {
  const long = 'x'.repeat(300);
  const lists = [[], [[]], [1, 2], [2, 1], ['1,2'], [[1], 2], [null], ['null'], [['a', '1']], [long]];
  const objects = [{}, { a: 1 }, { a: null }, { entries: [['a', '1']] }, Buffer.from([1]), Buffer.from([2])];
  const values = [...lists, ...objects, long, `${long}y`, '[]', keyText([])];
  expect(new Set(values.map(keyText)).size).toBe(values.length);
});

test('an object that hides its data has no key', () => {
  expect(() => keyText([new URLSearchParams('a=1')])).toThrow('has no enumerable properties');
});

test('keyName escapes colons and percent signs', () => {
  expect(keyName('tasks.export')).toBe('tasks.export');
  expect(keyName('a:b%')).toBe('a%3Ab%25');
});
