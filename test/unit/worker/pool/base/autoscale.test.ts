import { beforeEach, expect, test } from '@jest/globals';
import { Autoscaler } from '../../../../../src/worker/pool/base/autoscale.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { keepingLogger } from '../../../../support/quiet-logger.ts';
import { fakePool } from '../../fake-pool.ts';

beforeEach(() => {
  delete process.env['AUTOSCALE_KEEPALIVE'];
});

function rig(
  max: number,
  min: number,
): { scaler: Autoscaler; clock: FakeClock; lines: string[]; size: () => number; hold: (n: number) => void } {
  const clock = new FakeClock();
  let size = min;
  let held = 0;
  const pool = Object.defineProperties(fakePool({ grow: (n) => (size += n), shrink: (n) => (size -= n) }), {
    size: { get: () => size },
    concurrency: { get: () => size },
  });
  const lines: string[] = [];
  const options = { max, min, pool, quantity: () => held, logger: keepingLogger(lines), clock };
  const scaler = new Autoscaler({ ...options, changed: () => undefined });
  return {
    scaler,
    clock,
    lines,
    size: () => size,
    hold: (n) => {
      held = n;
      scaler.scale();
    },
  };
}

test('the autoscaler grows with the load up to its maximum, and shrinks after the keepalive period', () => {
  const { scaler, clock, size, hold } = rig(4, 1);
  scaler.start();
  hold(1);
  expect(size()).toBe(1);
  hold(3);
  expect(size()).toBe(3);
  hold(9);
  expect(size()).toBe(4);
  hold(0);
  expect(size()).toBe(4);
  clock.advance(30_000);
  expect(size()).toBe(4);
  clock.advance(30_000);
  expect(size()).toBe(1);
});

test.each([
  ['5', 5, []],
  ['', 30, []],
  ['soon', 30, ['WARNING AUTOSCALE_KEEPALIVE must be a number of seconds, not "soon"; it counts as 30']],
])('with AUTOSCALE_KEEPALIVE=%s the autoscaler waits %i s before it shrinks', (given, seconds, warnings) => {
  process.env['AUTOSCALE_KEEPALIVE'] = given;
  const { scaler, clock, lines, size, hold } = rig(4, 1);
  expect(lines).toEqual(warnings);
  scaler.start();
  hold(3);
  hold(0);
  clock.advance(seconds * 1000);
  expect(size()).toBe(3);
  clock.advance(seconds * 1000);
  expect(size()).toBe(1);
});

test('the autoscaler applies a new range immediately', () => {
  const { scaler, size, hold } = rig(4, 1);
  hold(4);
  expect(scaler.update({ max: 2 })).toEqual({ max: 2, min: 1 });
  expect(size()).toBe(2);
  scaler.update({ max: 6, min: 5 });
  expect([size(), scaler.info()]).toEqual([5, { max: 6, min: 5, current: 5, qty: 4 }]);
});

test('a stopped autoscaler no longer shrinks the pool', () => {
  const { scaler, clock, size, hold } = rig(4, 1);
  scaler.start();
  hold(3);
  clock.advance(30_000);
  hold(0);
  scaler.stop();
  clock.advance(120_000);
  expect([size(), clock.pending]).toEqual([3, 0]);
});
