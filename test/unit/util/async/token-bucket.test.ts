import { expect, test } from '@jest/globals';
import { TokenBucket } from '../../../../src/util/async/token-bucket.ts';

test('a token bucket grants the first token immediately, and later ones at even intervals', () => {
  const bucket = new TokenBucket(2, 0);
  expect([
    bucket.take(0),
    bucket.take(0),
    bucket.take(499),
    bucket.take(500),
    bucket.take(999),
    bucket.take(1000),
  ]).toEqual([true, false, false, true, false, true]);
});

test('an idle token bucket does not fill beyond its capacity', () => {
  const bucket = new TokenBucket(10, 0);
  expect([bucket.take(60_000), bucket.take(60_000)]).toEqual([true, false]);
  const wide = new TokenBucket(10, 0, 3);
  expect([1, 2, 3, 4].map(() => wide.take(60_000))).toEqual([true, true, true, false]);
});

test('wait() returns the time until the next token, rounded up', () => {
  const bucket = new TokenBucket(3, 0);
  expect(bucket.wait(0)).toBe(0);
  bucket.take(0);
  expect(bucket.wait(0)).toBe(334);
  expect(bucket.take(334)).toBe(true);
  expect(new TokenBucket(1 / 3600, 0).wait(0)).toBe(0);
});
