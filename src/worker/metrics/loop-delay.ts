/** Measures event loop delay, for Prometheus metrics and `celery inspect stats`. */
import { monitorEventLoopDelay } from 'node:perf_hooks';

/** The sampling interval. Node.js includes it in the measured delay, so `read()` subtracts it. */
const RESOLUTION_MS = 20;

/** Event loop delay statistics, in seconds. */
export interface LoopDelay {
  readonly mean: number;
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

export class LoopDelayMeter {
  readonly #samples = monitorEventLoopDelay({ resolution: RESOLUTION_MS });

  constructor() {
    this.#samples.enable();
  }

  /**
   * Returns the delay since the start or the last `reset`. Returns zeros before the first sample, when Node's mean
   * would be NaN.
   */
  read(): LoopDelay {
    const samples = this.#samples;
    const seconds = (nanoseconds: number): number =>
      samples.count === 0 ? 0 : Math.max(0, nanoseconds / 1e9 - RESOLUTION_MS / 1000);
    return {
      mean: seconds(samples.mean),
      p50: seconds(samples.percentile(50)),
      p99: seconds(samples.percentile(99)),
      max: seconds(samples.max),
    };
  }

  reset(): void {
    this.#samples.reset();
  }

  stop(): void {
    this.#samples.disable();
  }
}
