import { expect, test } from '@jest/globals';
import { LoopDelayMeter } from '../../../../src/worker/metrics/loop-delay.ts';
import { until } from '../../../support/until.ts';

const NONE = { mean: 0, p50: 0, p99: 0, max: 0 };

test('the event loop delay is zero before the first sample', () => {
  const meter = new LoopDelayMeter();
  expect(meter.read()).toEqual(NONE);
  meter.stop();
});

test('the event loop delay metric reflects every 100 ms block of the loop, and reset() clears it', async () => {
  const meter = new LoopDelayMeter();
  for (let block = 0; block < 5; block += 1) {
    await until('the meter has a sample', () => meter.read().max > 0);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
    await until('the block is seen', () => meter.read().max >= 0.075);
    meter.reset();
    expect(meter.read()).toEqual(NONE);
  }
  meter.stop();
});
