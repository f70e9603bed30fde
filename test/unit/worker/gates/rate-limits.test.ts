import { describe, expect, test } from '@jest/globals';
import { ConfigError } from '../../../../src/errors.ts';
import { RateLimits } from '../../../../src/worker/gates/rate-limits.ts';
import type { Request } from '../../../../src/worker/request/request.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const request = (id: string, name = 't'): Request =>
  ({ id, type: { definition: { name } }, delivery: { permit: null, isDue: false } }) as unknown as Request;

function limits(rate: unknown, isDisabled = false) {
  const clock = new FakeClock();
  const started: string[] = [];
  const throttled: (() => number)[] = [];
  const all = new RateLimits({
    clock,
    isDisabled,
    throttled: () => ({
      wouldOvertake: () => false,
      throttle: async (_delivery, _task, wanted) => void throttled.push(wanted),
    }),
    isRevokedOrExpired: ({ id }) => id === 'dead',
    resume: ({ id }) => started.push(id),
    wantsMore: () => undefined,
  });
  all.set('t', rate);
  const admit = (ids: readonly string[], name?: string): void => {
    for (const each of ids.map((id) => request(id, name)))
      if (all.requeueIfFull(each) === undefined && all.admit(each) === true) started.push(each.id);
  };
  return { clock, started, throttled, all, admit };
}

describe('the per-worker rate limiter', () => {
  test('starts the first task immediately, and the others in order at the configured rate', () => {
    const { clock, all, admit, started } = limits('2/s');
    admit(['a', 'b', 'c']);
    expect([started, all.size]).toEqual([['a'], 2]);
    clock.advance(499);
    expect(started).toEqual(['a']);
    clock.advance(1);
    expect(started).toEqual(['a', 'b']);
    clock.advance(500);
    expect(started).toEqual(['a', 'b', 'c']);
    expect([all.size, clock.pending]).toEqual([0, 0]);
  });

  test('uses no token for a revoked or expired task', () => {
    const { clock, admit, started } = limits('1/s');
    admit(['a', 'b', 'dead', 'dead', 'c']);
    clock.advance(2000);
    expect(started).toEqual(['a', 'b', 'dead', 'dead', 'c']);
  });

  test('stops fetching when four tasks are waiting, and resumes when two of them have started', () => {
    const { clock, all, admit, throttled } = limits('1/s');
    admit(['a', 'b', 'c', 'd', 'e', 'f']);
    expect([all.size, throttled.length]).toEqual([4, 1]);
    const wanted = throttled[0] as () => number;
    clock.advance(1000);
    expect(wanted()).toBe(0);
    clock.advance(1000);
    expect(wanted()).toBe(2);
    all.set('t', null);
    expect(wanted()).toBe(Infinity);
  });

  test('does not delay other task types', () => {
    const { all, admit, started } = limits('1/h');
    admit(['s1', 's2']);
    admit(['f1'], 'free');
    expect(started).toEqual(['s1', 'f1']);
    expect([...all.waiting()].map(({ id }) => id)).toEqual(['s2']);
  });

  test('applies a new rate to tasks that are already waiting', () => {
    const { clock, all, admit, started } = limits('1/h');
    admit(['a', 'b', 'c', 'd']);
    all.set('t', '10/s');
    // As in Celery: a new bucket is full.
    expect(started).toEqual(['a', 'b']);
    clock.advance(100);
    expect(started).toEqual(['a', 'b', 'c']);
    all.set('t', 0);
    expect([started, clock.pending]).toEqual([['a', 'b', 'c', 'd'], 0]);
  });

  test('keeps the old rate if the new rate is invalid', () => {
    const { all, admit, started } = limits('1/h');
    admit(['a', 'b']);
    expect(() => all.set('t', '1/d')).toThrow(ConfigError);
    expect(started).toEqual(['a']);
  });

  test('returns its waiting tasks when the worker stops', () => {
    const { clock, all, admit, started } = limits('1/s');
    admit(['a', 'b', 'c']);
    expect(all.remove(() => true).map(({ id }) => id)).toEqual(['b', 'c']);
    clock.advance(10_000);
    expect([started, all.size, clock.pending]).toEqual([['a'], 0, 0]);
  });

  test('is turned off by worker_disable_rate_limits, but still rejects invalid rates', () => {
    const { all, admit, started } = limits('1/h', true);
    admit(['a', 'b']);
    expect(started).toEqual(['a', 'b']);
    expect(() => all.set('u', 'often')).toThrow(ConfigError);
  });
});
