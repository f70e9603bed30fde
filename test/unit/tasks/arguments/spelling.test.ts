/** Which parameter a name means if a compiler may have added a number to it. */
import { expect, test } from '@jest/globals';
import { runInThisContext } from 'node:vm';
import { z } from 'zod';
import { keyReader } from '../../../../src/tasks/arguments/argument-key.ts';
import { compileCacheKey } from '../../../../src/tasks/arguments/cache-key.ts';
import { boundName } from '../../../../src/tasks/arguments/spelling.ts';
import { defineTask } from '../../../support/define-task.ts';

const define = (parameters: string, options = {}) =>
  defineTask('tasks.echo', options, runInThisContext(`(${parameters}) => 0`));

test.each([
  ['path2', 'path', 'path2'],
  ['path2', 'path2', 'path2'],
  ['path13', 'path', 'path13'],
  ['maxWidth2', 'max_width', 'maxWidth2'],
  ['maxWidth2', 'maxWidth', 'maxWidth2'],
  ['line12, line2', 'line1', 'line12'],
  ['address, address2', 'address', 'address'],
  ['userId, user_id2', 'user_id', 'userId'],
])('in (%s), the keyword %s sets %s', (parameters, keyword, name) => {
  const task = define(parameters.replaceAll(/\w+/gu, '$& = 0'));
  expect(boundName(task.parameters, keyword)).toBe(name);
  expect(task.bind([], { [keyword]: 1 })).toEqual(task.parameters.map((each) => (each.name === name ? 1 : undefined)));
});

test.each<[string, string, object]>([
  ['line1, line2', 'line', {}],
  ['line2, line3', 'line', {}],
  ['line1', 'line', {}],
  ['path2', 'pat', {}],
  ['path2', 'path', { params: ['path2'] }],
  ['x1, y, { z }', 'arg', {}],
  ['task, task2', 'task', { bind: true }],
])('in (%s), the keyword %s sets no parameter, with the options %j', (parameters, keyword, options) => {
  expect(() => define(parameters, options).bind([], { [keyword]: 1 })).toThrow(`argument '${keyword}'`);
});

test("a schema's keys stay exact", () => {
  const args = z.object({ path2: z.string() });
  expect(() => define('input', { args, unique: { by: 'path' } })).toThrow('not one of its arguments');
});

test('an exact name wins in `by` and in a cache key, in either spelling', () => {
  const task = define('userId2, user_id');
  expect(keyReader('userId', task)(['numbered', 'exact'], {})).toBe('exact');
  const named = { ...task, names: ['userId2', 'user_id'], read: () => ({ userId2: 'numbered', user_id: 'exact' }) };
  expect(compileCacheKey('echo', '{userId}', named)([], { args: [], kwargs: {}, headers: {} }, String)).toBe('exact');
});
