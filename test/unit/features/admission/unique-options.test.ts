import { expect, test } from '@jest/globals';
import { ConfigError } from '../../../../src/errors.ts';
import { annotated } from '../../../../src/tasks/annotations.ts';
import { BadKey } from '../../../../src/tasks/arguments/argument-key.ts';
import type { TaskDefinition } from '../../../../src/tasks/task.ts';
import { defineTask } from '../../../support/define-task.ts';
import { uniqueReader } from '../../../../src/features/admission/unique/key.ts';

const define = (options: object): TaskDefinition =>
  defineTask('imports.run', options, (shopId: string, since: string) => [shopId, since]);

test.each([
  [{ by: 'shopid' }, 'unique.by names "shopid", which is not one of its arguments (did you mean "shopId"?)'],
  [{ by: [''] }, 'unique.by must be the name of an argument'],
  [{}, 'unique needs by, the arguments that make two calls the same'],
  [{ onDuplicate: 'join' }, 'write by: []'],
  [{ by: [], onBadKey: 'fail' }, 'has no effect without "by"'],
  [{ key: 'shopId' }, 'unique has no option "key"'],
  [{ onduplicate: 'skip' }, 'unique has no option "onduplicate" (did you mean "onDuplicate"?)'],
  [{ onDuplicate: 'wait' }, "unique.onDuplicate must be 'skip' or 'join' or 'after'"],
  [{ until: 'end' }, "unique.until must be 'done' or 'started'"],
  [{ onBadKey: 'fail' }, 'has no effect without "by"'],
])('the unique option %j is rejected with an explanation', (unique, words) => {
  expect(() => define({ unique })).toThrow(ConfigError);
  expect(() => define({ unique })).toThrow(words);
});

test("onDuplicate: 'join' cannot be combined with ignoreResult", () => {
  expect(() => define({ unique: { onDuplicate: 'join' }, ignoreResult: true })).toThrow(
    'cannot be combined with ignoreResult',
  );
});

test('a unique key starts with the task name, and task_annotations can choose its arguments', () => {
  const setting = { 'imports.run': { unique: { by: ['shopId', 'since'] } } };
  const read = uniqueReader(annotated(define({}), setting), { celeriacScopeHeaders: [] });
  expect(read(['a'], { since: 'b' })).toBe('imports.run:a,b');
  expect(read([], { shop_id: 'a', since: 'b' })).toBe('imports.run:a,b');
  expect(read(['a'], {})).toBeInstanceOf(BadKey);
  expect(read(['a', null], {})).toBeInstanceOf(BadKey);
  expect(read(['a', { when: 'b' }], {})).toMatch(/^imports\.run:a,#[\da-f]{64}$/u);
  expect(read(['a'.repeat(257), 'b'], {})).toMatch(/^imports\.run:#[\da-f]{64},b$/u);
});

test('an annotation must also say by what a task with parameters is unique', () => {
  expect(() => annotated(define({}), { '*': { unique: {} } })).toThrow(/^task_annotations: .* unique needs by/u);
});

test.each([
  [[], 'imports.run'],
  [['tenant'], 'imports.run:@tenant=acme/'],
])('by: [] gives the key of a task without parameters, with the scope headers %j', (celeriacScopeHeaders, key) => {
  for (const definition of [define({ unique: { by: [] } }), defineTask('imports.run', { unique: {} }, () => 0)])
    expect(uniqueReader(definition, { celeriacScopeHeaders })(['a', 'b'], {}, { tenant: 'acme' })).toBe(key);
});
