/** A fake pool with a given number of slots. It does nothing unless the test drives it. */
import type { Pool } from '../../../src/worker/pool/base/pool.ts';

export function fakePool(given: Partial<Pool> = {}): Pool {
  const { concurrency = 1 } = given;
  return {
    name: 'fake',
    size: concurrency,
    concurrency,
    capacity: concurrency,
    isolates: false,
    start: async () => undefined,
    assign: () => process.pid,
    run: async () => ({ kind: 'success', value: null, runtimeSeconds: 0 }),
    finish: async () => null,
    release: () => undefined,
    abort: () => false,
    windDown: async () => undefined,
    terminate: () => false,
    setTimeLimits: () => undefined,
    grow: () => concurrency,
    shrink: () => concurrency,
    restart: async () => undefined,
    info: () => ({ implementation: 'fake', 'max-concurrency': concurrency }),
    stop: async () => undefined,
    ...given,
  };
}
