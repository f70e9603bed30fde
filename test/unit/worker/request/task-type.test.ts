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

test.each([
  ['db+sqlite:///results', null, 86_400, true],
  ['django-db', 60, 86_400, true],
  ['django-db', 60, 60, false],
  ['django-db', null, 0, false],
  ['django-cache', 60, 86_400, false],
  ['redis://localhost', null, 86_400, false],
  ['disabled', 60, 86_400, false],
])('with %s, resultExpires %s beside the setting %s is refused: %s', (resultBackend, own, resultExpires, isRefused) => {
  const compiling = () => compile({ resultExpires: own }, { resultBackend, resultExpires });
  if (isRefused) expect(compiling).toThrow('task "t.t": resultExpires has no effect in a database');
  else expect(compiling().storeOptions).toEqual({ expiresSeconds: own });
});

const one = () => 1;

class Handler {
  run() {
    return 1;
  }
}

/** Defines tasks on a new app, and returns a function that checks them as a worker does at its start. */
function starting(define: (app: Celeriac) => unknown): () => unknown {
  const app = new Celeriac('shop');
  define(app);
  return () => compileTaskTypes(app.registry, app.config, keepingLogger());
}

test.each<[string, (app: Celeriac) => unknown]>([
  ['two functions', (app) => [1, 2].map((n) => app.task('a', () => n))],
  ['two instances of one class', (app) => [1, 2].map(() => app.task('a', new Handler()))],
  ['one function with different options', (app) => ['x', 'y'].map((queue) => app.task('a', { queue }, one))],
  ['a task and a batch', (app) => [app.task('a', () => 1), app.batch('a', { size: 2, wait: 1 }, () => undefined)]],
])('a name is refused if it is given to %s', (_what, define) => {
  expect(starting(define)).toThrow('task "a" is defined twice');
});

test('an app may repeat the very same definition, and replace a built-in task', () => {
  const define = (app: Celeriac) =>
    ['a', 'a', 'celery.health_check'].map((name) => app.task(name, { limits: { concurrency: 1 } }, one));
  expect(starting(define)).not.toThrow();
});

test.each([
  ['maxRetries', 5],
  ['queue', 'mails'],
  ['autoretryFor', [Error]],
  ['limits', { concurrency: 1 }],
])('a class field %s is refused, also a static one of a parent, unless the task has that option', (option, value) => {
  const field = { [option]: value };
  const instance = Object.assign(new Handler(), field);
  const Parent: typeof Handler = Object.assign(class extends Handler {}, field);
  const message = `task "a": the field ${option} of its class sets no option`;
  expect(starting((app) => app.task('a', instance))).toThrow(message);
  expect(starting((app) => app.task('a', class extends Parent {}))).toThrow(message);
  expect(starting((app) => app.task('a', field, instance))).not.toThrow();
});

test("a class's own state, methods and hooks may have the names of options", () => {
  class Own extends Handler {
    queue = [];
    params = [];
    cache = new Map();
    unique = new Set();
    limits = { rows: 100 };
    version = '1.2';
    onSuccess = () => undefined;
    get priority(): number {
      throw new Error('needs a run');
    }
    middleware() {
      return 1;
    }
  }
  expect(starting((app) => app.task('a', Own))).not.toThrow();
});
