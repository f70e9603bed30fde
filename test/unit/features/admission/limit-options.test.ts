import { describe, expect, test } from '@jest/globals';
import { ConfigError } from '../../../../src/errors.ts';
import { parseLimitConfig } from '../../../../src/features/admission/limits/options.ts';
import { defineTask } from '../../../support/define-task.ts';

const define = (options: object) => () => defineTask('tasks.export', options, (tenant_id: string) => tenant_id);

describe('task registration rejects limits', () => {
  test.each<[what: string, limits: unknown, words: string]>([
    ['with neither a rate nor a concurrency', {}, 'limits limit nothing: give a rate, a concurrency, or both'],
    ['with only a key', { by: 'tenant_id' }, 'limits limit nothing'],
    [
      'with a concurrency of 0',
      { concurrency: 0 },
      'limits.concurrency must be a whole number from 1, not 0; to stop tasks',
    ],
    [
      'with a fractional concurrency',
      { concurrency: 0.5 },
      'limits.concurrency must be a whole number from 1, not 0.5',
    ],
    [
      'at a rate of 0',
      { rate: '0/m' },
      "limits.rate must be a number per second, or a string such as '10/s', '10/m' or '10/h', not \"0/m\"; to stop tasks",
    ],
    ['with a malformed rate', { rate: '9 per hour' }, 'not "9 per hour"; write 9/h'],
    ['at a negative rate', { rate: -1 }, 'limits.rate must be a number per second'],
    [
      'keyed by an unknown argument',
      { concurrency: 1, by: 'tenant' },
      'limits.by names "tenant", which is not one of its arguments',
    ],
    ['keyed by an invalid name', { concurrency: 1, by: -1 }, 'limits.by must be the name of an argument'],
    ['that keep order without a concurrency', { rate: '1/s', keepOrder: true }, 'add concurrency: 1'],
    ['with a non-boolean keepOrder', { concurrency: 1, keepOrder: 'yes' }, 'keepOrder must be true or false'],
    ['with strictRate but no rate', { concurrency: 1, strictRate: true }, 'strictRate has no effect without "rate"'],
    ['with a non-boolean strictRate', { rate: 1, strictRate: 'yes' }, 'strictRate must be true or false'],
    ['with onBadKey but no key', { concurrency: 1, onBadKey: 'fail' }, 'has no effect without "by"'],
    [
      'with an invalid onBadKey',
      { concurrency: 1, by: 'tenant_id', onBadKey: 'drop' },
      "onBadKey must be 'run' or 'fail'",
    ],
    ['with an option mistyped', { concurency: 1 }, 'unknown option "concurency" (did you mean "concurrency"?)'],
    ['that are not an object', 5, 'the option limits must be an object such as'],
  ])('%s', (_what, limits, words) => {
    expect(define({ limits })).toThrow(ConfigError);
    expect(define({ limits })).toThrow(words);
  });

  test('with a rate if the per-worker rateLimit is also set', () => {
    expect(define({ rateLimit: '10/m', limits: { rate: '10/m' } })).toThrow('set only one of them');
    expect(define({ rateLimit: '10/m', limits: { concurrency: 1 } })).not.toThrow();
  });
});

test.each([
  ['100/m', 0.6, 0.12],
  [10, 0.1, 0.02],
  ['1000/s', 0.001, 0.02],
  ['0.5/s', 2, 0.4],
])('the rate %s allows one task every %s seconds', (rate, interval, tolerance) => {
  expect(parseLimitConfig('limits', { rate })).toMatchObject({ interval, tolerance });
});

test('strictRate: false leaves the stored config as it is, so that a change made at runtime survives', () => {
  expect(parseLimitConfig('limits', { rate: 1, strictRate: false })).toStrictEqual(
    parseLimitConfig('limits', { rate: 1 }),
  );
});
