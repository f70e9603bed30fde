import { describe, expect, test } from '@jest/globals';
import { ConfigError } from '../../../src/errors.ts';
import { annotated, misspelledAnnotations } from '../../../src/tasks/annotations.ts';
import { defineTask } from '../../support/define-task.ts';

const task = defineTask('a', { rateLimit: '9/s', acksLate: true }, (x: number) => x);

describe('task_annotations', () => {
  // The first two cases match Celery 5.6.3 with the same settings.
  test.each([
    [
      'the "*" entry overrides the entry for the task name',
      { '*': { rate_limit: '1/s', max_retries: 1 }, a: { rate_limit: '2/s' } },
      { rateLimit: '1/s', maxRetries: 1, acksLate: true },
    ],
    [
      'in a list, the first "*" entry and the first named entry apply',
      [
        { '*': { rate_limit: '1/s', max_retries: 1 } },
        { a: { rate_limit: '2/s', priority: 3 }, '*': { time_limit: 5 } },
      ],
      { rateLimit: '1/s', maxRetries: 1, priority: 3, timeLimit: undefined },
    ],
    ['glob patterns are not expanded', { 'a*': { rateLimit: '2/s' } }, { rateLimit: '9/s' }],
    ['option names may be camelCase', { a: { rateLimit: '2/s' } }, { rateLimit: '2/s' }],
    ['null removes a rate limit', { a: { rate_limit: null } }, { rateLimit: null }],
  ])('%s', (_what, setting, expected) => {
    const { options } = annotated(task, setting);
    expect(Object.fromEntries(Object.keys(expected).map((name) => [name, options[name as never]]))).toEqual(expected);
  });

  test('an annotated hook replaces only the class hook of the same name', () => {
    class Job {
      run(): number {
        return 1;
      }
      onSuccess(): string {
        return 'of the class';
      }
      onFailure(): string {
        return 'of the class';
      }
    }
    const { hooks, hasEndHooks } = annotated(defineTask('a', {}, Job), { a: { on_failure: () => 'of the settings' } });
    expect([hooks.onSuccess?.(null as never, 1), hooks.onFailure?.(null as never, 1), hasEndHooks]).toEqual([
      'of the class',
      'of the settings',
      true,
    ]);
  });

  test('an annotated circuit breaker takes effect, and an annotated cache is validated', async () => {
    let runs = 0;
    const fails = (x: number): never => {
      runs += 1;
      throw new Error(`no ${x}`);
    };
    const broken = annotated(defineTask('a', {}, fails), { a: { circuit_breaker: { failures: 1 } } });
    await expect(broken.run(null as never, [1])).rejects.toThrow('no 1');
    await expect(broken.run(null as never, [1])).rejects.toMatchObject({ code: 'CELERIAC_CIRCUIT_OPEN' });
    expect(runs).toBe(1);
    expect(() => annotated(task, { a: { cache: { key: '{y}' } } })).toThrow(/^task_annotations: .*\{y\}/u);
  });

  test('limits and unique under "*" do not apply to Celery\'s built-in tasks', () => {
    const setting = { '*': { limits: { concurrency: 1, by: 'x' }, unique: { by: 'x' }, max_retries: 7 } };
    expect(annotated(task, setting).options.limits).toEqual({ concurrency: 1, by: 'x' });
    const { options } = annotated(
      defineTask('celery.backend_cleanup', {}, () => null),
      setting,
    );
    expect(options).toMatchObject({ maxRetries: 7 });
    expect([options.limits, options.unique]).toEqual([undefined, undefined]);
  });

  test('misspelledAnnotations reports names that are close to a registered task name', () => {
    const setting = { 'legacy.imprt': {}, 'legacy.import': {}, 'mails.send': {}, '*': {} };
    expect(misspelledAnnotations(setting, ['legacy.import', 'a'])).toEqual([
      { name: 'legacy.imprt', nearest: 'legacy.import' },
    ]);
    expect(misspelledAnnotations(null, ['a'])).toEqual([]);
  });

  test('a task with no matching annotation is unchanged', () => {
    expect(annotated(task, { b: { rate_limit: '1/s' } })).toBe(task);
    expect(annotated(task, null)).toBe(task);
  });

  test('an annotated task gets the hook and still binds its arguments', () => {
    const onFailure = (): void => undefined;
    const changed = annotated(task, { a: { on_failure: onFailure } });
    expect(changed.options.onFailure).toBe(onFailure);
    expect(changed.bind([1], {})).toEqual([1]);
  });

  test.each([
    [{ a: { rate_limt: 1 } }, 'task "a": unknown option "rateLimt" (did you mean "rateLimit"?)'],
    [{ a: { limits: { concurrency: 0 } } }, 'task_annotations: task "a": limits.concurrency must be'],
    [{ a: { max_retries: 'x' } }, 'task "a": the option maxRetries must be a whole number from 0'],
    [{ a: { bind: true } }, 'task_annotations, "a": "bind" can only be given where the task is registered'],
    [{ a: { '@__call__': 1 } }, 'task_annotations, "a": "@__call__" would wrap a method'],
    [{ a: 3 }, 'task_annotations, "a": must be a dict of task options'],
    ['proj:Annotations', 'task_annotations must be a dict of options by task name'],
  ])('%j is refused', (setting, message) => {
    expect(() => annotated(task, setting)).toThrow(ConfigError);
    expect(() => annotated(task, setting)).toThrow(message);
  });
});
