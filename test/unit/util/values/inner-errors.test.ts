import { expect, test } from '@jest/globals';
import { innerErrors } from '../../../../src/util/values/inner-errors.ts';

const all = (...errors: unknown[]): AggregateError => new AggregateError(errors);
const circular = all();
circular.errors.push(circular);

test.each<[string, unknown, string[]]>([
  ['nested errors', all(all(new Error('a')), new TypeError('b')), [': Error: a', ': TypeError: b']],
  ['a renamed subclass', Object.assign(all(new Error('a')), { name: 'Several' }), [': Error: a']],
  ["a step's stored copy", { name: 'AggregateError', errors: [{ name: 'Error', message: 'a' }] }, [': Error: a']],
  ['values that are no errors', all('a', null, { token: 'hunter2' }), [': a', ': null', ': an object']],
  ['a SuppressedError', new SuppressedError(new Error('b'), new Error('a')), [': Error: a', ': Error: b']],
  ['more than five errors', all(1, 2, 3, 4, 5, 6, 7), [': 1', ': 2', ': 3', ': 4', ': 5', ' 2 more']],
  ['a long message', all('a'.repeat(5000)), [`: ${'a'.repeat(1000)}`]],
  ['an error that includes itself', circular, [': AggregateError']],
])('the lines for %s are bounded, and have only names and messages', (_, error, lines) => {
  expect(innerErrors(error)).toBe(lines.map((line) => `\nIncludes${line}`).join(''));
});

test('other errors and values that cannot be read add no lines', () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const invalid = Object.assign(new Error('invalid'), { errors: [{ message: 'too short' }] });
  expect([invalid, null, 'text', proxy].map((each) => innerErrors(each))).toEqual(['', '', '', '']);
});
