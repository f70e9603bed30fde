import { expect, test } from '@jest/globals';
import { runInThisContext } from 'node:vm';
import { withDefaults } from '../../../../src/tasks/arguments/defaults.ts';
import { readParameters } from '../../../../src/tasks/arguments/parameters.ts';

const _ = undefined;
const parametersOf = (source: string) => readParameters('t', runInThisContext(source) as () => void).parameters;

test.each<[source: string, given: unknown[], args: unknown[], kwargs: object]>([
  ['(id, days = 30, isDry = false) => 0', [1, _, true], [1, 30, true], {}],
  ['(id, days = 30, ...tags) => 0', [1, _, 'a'], [1, 30, 'a'], {}],
  ['(id, at = Date.now(), isDry = false, note = {}) => 0', [1, _, true, _], [1], { is_dry: true }],
  ['(id, tags = [id], size, isDry) => 0', [1, _, _, true], [1], { size: null, is_dry: true }],
  ['(id, size, isDry) => 0', [1, _, true], [1, _, true], {}],
  ['(id, at = Date.now(), ...tags) => 0', [1, _, 'a'], [1, _, 'a'], {}],
  ['(e,t=Date.now(),n=!1)=>0', [1, _, true], [1, _, true], {}],
])('a call of %s with %p', (source, given, args, kwargs) => {
  expect(withDefaults({ args: given, kwargs: {} }, parametersOf(source))).toStrictEqual({ args, kwargs });
});

test('a keyword of the caller is never overwritten', () => {
  const call = { args: [1, _, true], kwargs: { isDry: false } };
  expect(withDefaults(call, parametersOf('(id, at = Date.now(), isDry = false) => 0'))).toStrictEqual(call);
});

test('no default is chosen while a result may still be prepended', () => {
  const parameters = parametersOf('(rows, first = 1, second = 2, third = 3) => 0');
  const call = { args: [5, _, 7], kwargs: {} };
  expect(withDefaults(call, parameters, null).args).toStrictEqual([5, _, 7]);
  expect(withDefaults(call, parameters, 1).args).toStrictEqual([5, 2, 7]);
});
