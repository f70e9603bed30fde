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
  [{ by: [] }, 'unique.by must be the name of an argument'],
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
  expect(uniqueReader(define({ unique: {} }), { celeriacScopeHeaders: [] })(['a', 'b'], {})).toBe('imports.run');
  const setting = { 'imports.run': { unique: { by: ['shopId', 'since'] } } };
  const read = uniqueReader(annotated(define({}), setting), { celeriacScopeHeaders: [] });
  expect(read(['a'], { since: 'b' })).toBe('imports.run:a,b');
  expect(read([], { shop_id: 'a', since: 'b' })).toBe('imports.run:a,b');
  expect(read(['a'], {})).toBeInstanceOf(BadKey);
  expect(read(['a', { when: 'b' }], {})).toBeInstanceOf(BadKey);
  expect(read(['a'.repeat(257), 'b'], {})).toBeInstanceOf(BadKey);
});
