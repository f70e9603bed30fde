import { expect, test } from '@jest/globals';
import { runInThisContext } from 'node:vm';
import { withDefaults } from '../../../../src/tasks/arguments/defaults.ts';
import { readParameters } from '../../../../src/tasks/arguments/parameters.ts';

const _ = undefined;
const parametersOf = (source: string) => readParameters('t', runInThisContext(source) as () => void).parameters;

test.each<[source: string, given: unknown[], args: unknown[], omitted: number[] | undefined]>([
  ['(id, days = 30, isDry = false) => 0', [1, _, true], [1, 30, true], _],
  ['(id, days = 30, ...tags) => 0', [1, _, 'a'], [1, 30, 'a'], _],
  ['(id, at = Date.now(), isDry = false, note = {}) => 0', [1, _, true, _], [1, _, true], [-2]],
  ['(id, tags = [id], size, isDry) => 0', [1, _, _, true], [1, _, _, true], [-3, -2]],
  ['(id, size, isDry) => 0', [1, _, true], [1, _, true], [-2]],
  ['(id, at = Date.now(), ...tags) => 0', [1, _, 'a'], [1, _, 'a'], [-2]],
  ['(e,t=Date.now(),n=!1)=>0', [1, _, true], [1, _, true], [-2]],
])('a call of %s with %p', (source, given, args, omitted) => {
  const expected = { args, ...(omitted && { headers: { celeriac_omitted: omitted } }) };
  expect(withDefaults({ args: given }, parametersOf(source))).toStrictEqual(expected);
});

test('a keyword that is undefined is listed, unless its parameter is known to have a default', () => {
  const call = { args: [], kwargs: { id: 1, size: _, days: _ } };
  const parameters = parametersOf('(id, size, days = 30) => 0');
  expect(withDefaults(call, parameters).headers).toStrictEqual({ celeriac_omitted: ['size'] });
  expect(withDefaults(call, []).headers).toStrictEqual({ celeriac_omitted: ['size', 'days'] });
});

test("the caller's headers stay", () => {
  const call = { args: [1, _, true], headers: { tenant: 'a' } };
  const { headers } = withDefaults(call, parametersOf('(id, at = Date.now(), isDry = false) => 0'));
  expect(headers).toStrictEqual({ tenant: 'a', celeriac_omitted: [-2] });
});

test('a signature that is marked again keeps only the marks that still apply', () => {
  const stored = { args: [null, _], headers: { celeriac_omitted: [-1] } };
  expect(withDefaults(stored, parametersOf('(id, days = 30) => 0'))).toStrictEqual({ args: [null], headers: {} });
  const prepended = { args: [_, null], headers: { celeriac_omitted: [-1, 0] } };
  expect(withDefaults(prepended, []).headers).toStrictEqual({ celeriac_omitted: [-2, -1, 0] });
});

test('no default is chosen while a result may still be prepended', () => {
  const parameters = parametersOf('(rows, first = 1, second = 2, third = 3) => 0');
  const call = { args: [5, _, 7] };
  expect(withDefaults(call, parameters, null).args).toStrictEqual([5, _, 7]);
  expect(withDefaults(call, parameters, 1).args).toStrictEqual([5, 2, 7]);
});
