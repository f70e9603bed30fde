import { describe, expect, test } from '@jest/globals';
import { ConfigError } from '../../../../src/errors.ts';
import { resolveTaskOptions } from '../../../../src/tasks/options/table.ts';
import { TASK_OPTIONS } from '../../../../src/app/app.ts';

test("omitted task options get Celery's defaults, or stay undefined if a setting supplies them", () => {
  expect(resolveTaskOptions('tasks.t', {}, TASK_OPTIONS)).toEqual({
    bind: false,
    typing: true,
    maxRetries: 3,
    defaultRetryDelay: 180,
    autoretryFor: [],
    dontAutoretryFor: [],
    retryBackoff: false,
    retryBackoffMax: 600,
    retryJitter: true,
    throws: [],
  });
});

test('an undefined task option gets its default, but null is kept', () => {
  expect(resolveTaskOptions('tasks.t', { maxRetries: undefined, rateLimit: null }, TASK_OPTIONS)).toMatchObject({
    maxRetries: 3,
    rateLimit: null,
  });
  expect(resolveTaskOptions('tasks.t', { maxRetries: null }, TASK_OPTIONS).maxRetries).toBeNull();
});

test('resolved task options are frozen', () => {
  const options = resolveTaskOptions('tasks.t', { acksLate: true }, TASK_OPTIONS);
  expect(() => Object.assign(options, { acksLate: false })).toThrow(TypeError);
});

// The client refuses to send such a task; a worker that has it registered must still start.
test('a soft time limit above the hard limit is accepted at registration, as in Celery', () => {
  expect(resolveTaskOptions('tasks.t', { softTimeLimit: 2, timeLimit: 1 }, TASK_OPTIONS)).toMatchObject({
    softTimeLimit: 2,
  });
});

describe('resolveTaskOptions accepts', () => {
  test.each<[option: string, value: unknown]>([
    ['rateLimit', '10/m'],
    ['rateLimit', '0.5/h'],
    ['rateLimit', '7'],
    ['rateLimit', ''],
    ['rateLimit', 3],
    ['retryBackoff', 2.5],
    ['retryBackoff', true],
    ['throws', [TypeError, 'KeyError']],
    ['expires', new Date(0)],
    ['priority', 0],
    ['resultExpires', null],
    ['params', []],
    ['onFailure', () => null],
  ])('%s: %p', (option, value) => {
    expect(resolveTaskOptions('tasks.t', { [option]: value }, TASK_OPTIONS)).toHaveProperty(option, value);
  });
});

describe('resolveTaskOptions rejects', () => {
  test.each<[option: string, value: unknown, expected: string]>([
    ['bind', 1, 'true or false, not 1'],
    ['acksLate', 'yes', 'true or false, not "yes"'],
    ['maxRetries', -1, 'a whole number from 0, or null for no limit, not -1'],
    ['maxRetries', 1.5, 'a whole number from 0, or null for no limit, not 1.5'],
    ['defaultRetryDelay', Infinity, 'a number of seconds, not Infinity'],
    ['timeLimit', 0, 'a number of seconds above 0, not 0'],
    ['softTimeLimit', '20', 'a number of seconds above 0, not "20"'],
    ['rateLimit', '10/d', "a number per second, or a string such as '10/s', '10/m' or '10/h', not \"10/d\""],
    ['autoretryFor', TypeError, 'a list of error classes or exception names, not a function'],
    ['throws', [5], 'a list of error classes or exception names, not a list that contains 5'],
    ['autoretryFor', [() => true], 'a list of error classes or exception names, not a list that contains a function'],
    [
      'dontAutoretryFor',
      [() => true],
      'a list of error classes or exception names, not a list that contains a function',
    ],
    ['throws', [() => true], 'a list of error classes or exception names, not a list that contains a function'],
    ['params', 'x', 'a list of parameter names, not "x"'],
    ['args', {}, 'a zod object (3.24 or later) or any other Standard Schema, not an object'],
    ['expires', new Date(Number.NaN), 'a number of seconds or a Date, not an invalid Date'],
    ['priority', 256, 'a whole number from 0 to 255, not 256'],
    ['queue', '', 'a name, not ""'],
    ['beforeStart', {}, 'a function, not an object'],
  ])('%s: %p', (option, value, expected) => {
    expect(() => resolveTaskOptions('tasks.t', { [option]: value }, TASK_OPTIONS)).toThrow(
      new ConfigError(`task "tasks.t": the option ${option} must be ${expected}`),
    );
  });

  test.each<[option: string, hint: string]>([
    ['acks_late', ' (did you mean "acksLate"?)'],
    ['maxretries', ' (did you mean "maxRetries"?)'],
    ['attempts', ' (write maxRetries, which does not count the first run)'],
    ['cacheResult', ' (did you mean "cache"?)'],
    ['cache_ttl', ' (did you mean "cache"?)'],
    ['uniqueBy', ' (did you mean "unique"?)'],
    ['hardTimeLimit', ' (did you mean "timeLimit"?)'],
    ['retries', ' (did you mean "maxRetries"?)'],
    ['maxRetry', ' (did you mean "maxRetries"?)'],
    ['retry_max', ' (did you mean "maxRetries"?)'],
    ['breaker', ' (did you mean "circuitBreaker"?)'],
    ['memoryLimit', ' (did you mean "resourceLimits"?)'],
    ['result', ''],
    ['qwertyuiop', ''],
    ['toString', ''],
  ])('the unknown option %s', (option, hint) => {
    expect(() => resolveTaskOptions('tasks.t', { [option]: 1 }, TASK_OPTIONS)).toThrow(
      new ConfigError(`task "tasks.t": unknown option "${option}"${hint}`),
    );
  });

  test.each<[options: object, message: string]>([
    [{ cache: { key: 'a', tll: 3 } }, 'cache: unknown option "tll" (did you mean "ttl"?)'],
    [{ cache: { ttl: 3 } }, "the option cache.key must be a string such as 'name:{argument}', not undefined"],
    [{ cache: { key: 'a', ttl: 0.5 } }, 'the option cache.ttl must be a whole number of seconds from 1, not 0.5'],
    [{ circuitBreaker: { failure: 2 } }, 'circuitBreaker: unknown option "failure" (did you mean "failures"?)'],
    [{ circuitBreaker: { failures: 0 } }, 'the option circuitBreaker.failures must be a whole number from 1, not 0'],
  ])('%j and names the invalid field', (options, message) => {
    expect(() => resolveTaskOptions('t', options, TASK_OPTIONS)).toThrow(new ConfigError(`task "t": ${message}`));
  });

  test('the unknown option __proto__', () => {
    expect(() => resolveTaskOptions('tasks.t', JSON.parse('{"__proto__": 1}'), TASK_OPTIONS)).toThrow(
      'unknown option "__proto__"',
    );
  });

  test.each([null, 5, [1], 'x'])('options that are %p', (options) => {
    expect(() => resolveTaskOptions('tasks.t', options, TASK_OPTIONS)).toThrow(ConfigError);
  });
});
