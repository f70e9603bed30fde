import { expect, test } from '@jest/globals';
import { ConfigError } from '../../../../src/errors.ts';
import { resolveTaskOptions } from '../../../../src/tasks/options/table.ts';
import { parseLimitConfig } from '../../../../src/features/admission/limits/options.ts';
import { parseRate, readRate } from '../../../../src/tasks/context/rate.ts';
import { parseThrottleRate } from '../../../../src/tasks/context/throttle.ts';
import { TASK_OPTIONS } from '../../../../src/app/app.ts';

// The expected values come from `rate()` in Celery 5.7.
test.each<[rate: unknown, perSecond: number]>([
  ['10 /m', 1 / 6],
  [' 10/m', 1 / 6],
  ['1e2/m', 100 / 60],
  ['+.5/s', 0.5],
  ['5./s', 5],
  ['1_000/h', 1000 / 3600],
  ['10/', 10],
  ['', 0],
  [null, 0],
  [1e-7, 1e-7],
])('parseRate accepts %j', (rate, perSecond) => {
  expect(parseRate(rate)).toBeCloseTo(perSecond, 12);
});

test.each(['1/d', 'abc', '-1', '1__0', '10/ m', '10/m ', '10/M', '/m', 'inf', '1e999', -1, NaN, Infinity, {}, true])(
  'parseRate rejects %p',
  (rate) => {
    expect(readRate(rate)).toBeUndefined();
    expect(() => parseRate(rate)).toThrow(ConfigError);
  },
);

test.each<[who: string, read: (rate: string) => unknown]>([
  ['a setting', parseRate],
  ['the option rateLimit', (rateLimit) => resolveTaskOptions('t', { rateLimit }, TASK_OPTIONS)],
  ['the option limits', (rate) => parseLimitConfig('limits', { rate })],
  ['throttle', parseThrottleRate],
])('an invalid rate in %s throws an error that suggests the correct form', (_who, read) => {
  expect(() => read('10/min')).toThrow(
    "must be a number per second, or a string such as '10/s', '10/m' or '10/h', not \"10/min\"; write 10/m",
  );
});
