import { expect, test } from '@jest/globals';
import { parseRedisTarget } from '../../../../src/redis/address/url.ts';
import { withDefaults } from '../../../../src/redis/base/options.ts';
import { RetryPolicy } from '../../../../src/redis/connection/retry-policy.ts';

const { servers } = parseRedisTarget('redis://a;redis://b;redis://c;redis://d');

/** Returns the hosts of a new connection's first five attempts. */
function attempts(failover: 'round-robin' | 'shuffle'): string {
  const policy = new RetryPolicy(servers, withDefaults({ failover }));
  let hosts = '';
  while (hosts.length < 5) {
    hosts += policy.server.address.host;
    policy.next(null, false);
  }
  return hosts;
}

test('the round-robin strategy tries the URLs in their order, and then starts over', () => {
  expect(attempts('round-robin')).toBe('abcda');
});

test('the shuffle strategy starts with the first URL, as kombu does, and tries each other URL once in any order', () => {
  const orders = new Set(Array.from({ length: 500 }, () => attempts('shuffle')));
  expect([...orders].toSorted()).toEqual(['abcda', 'abdca', 'acbda', 'acdba', 'adbca', 'adcba']);
});

test('with several URLs, repeated cuts of working connections keep a constant delay', () => {
  const policy = new RetryPolicy(servers, withDefaults({ backoff: { startMs: 0, stepMs: 2, maxMs: 30, jitter: 0 } }));
  const delays = Array.from({ length: 12 }, () => {
    policy.recordLoss(100, 'cut');
    return policy.next(null, false)?.delayMs;
  });
  expect(delays).toEqual([0, 0, 0, 0, 0, 0, 0, 2, 2, 2, 2, 2]);
});
