/** Crash isolation for tests, with its Redis writes stubbed out. */
import { CrashIsolation, type CrashIsolationOptions } from '../../../src/worker/gates/crash-isolation.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

export function quietTrials(given: Partial<CrashIsolationOptions> = {}): CrashIsolation {
  return new CrashIsolation({
    maxCrashes: 3,
    isolates: false,
    activeRequests: () => [],
    recordRun: async () => undefined,
    requeueWaiting: () => undefined,
    changed: () => undefined,
    logger: keepingLogger([]),
    clock: new FakeClock(),
    ...given,
  });
}
