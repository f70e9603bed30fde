/** The options that all requests of a task type share, and their validation before the first request. */
import { expect, test } from '@jest/globals';
import { resolveConfig, type Settings } from '../../../../src/config/config.ts';
import { ConfigError } from '../../../../src/errors.ts';
import { defineTask } from '../../../support/define-task.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { Celeriac } from '../../../../src/index.ts';
import { compileTaskType, compileTaskTypes, type TaskType } from '../../../../src/worker/request/task-type.ts';

function compile(options: object, settings: Settings = {}): TaskType {
  return compileTaskType(
    defineTask('t.t', options, () => 1),
    resolveConfig({ explicit: settings }),
  );
}

test("a task's resultSerializer and resultExpires become its store options", () => {
  expect(compile({}).storeOptions).toBeUndefined();
  const settings = { result_accept_content: ['json', 'msgpack'] };
  expect(compile({ resultSerializer: 'msgpack', resultExpires: 5 }, settings).storeOptions).toEqual({
    serializer: 'msgpack',
    expiresSeconds: 5,
  });
});

test.each([
  ['msgpack', {}, /results in "msgpack" are not accepted: add it to result_accept_content \(now \["json"\]\)/],
  ['raw', { accept_content: ['json', 'raw'] }, /resultSerializer "raw" cannot encode results/],
  ['yamll', {}, /yamll/],
  ['pickle', {}, /pickle/],
])('compileTaskType rejects the unusable result serializer %s', (resultSerializer, settings, message) => {
  expect(() => compile({ resultSerializer }, settings)).toThrow(ConfigError);
  expect(() => compile({ resultSerializer }, settings)).toThrow(message);
});

test('one hint names the tasks that have retryBackoff without autoretryFor', () => {
  const app = new Celeriac('shop', { taskAnnotations: { '*': { retryBackoff: true } } });
  app.task('a', () => 1);
  app.task('b', () => 1);
  app.task('automatic', { autoretryFor: [Error] }, () => 1);
  const lines: string[] = [];
  compileTaskTypes(app.registry, app.config, keepingLogger(lines));
  expect(lines).toEqual([expect.stringContaining('retryBackoff has no effect without autoretryFor, in "a", "b". ')]);
});
