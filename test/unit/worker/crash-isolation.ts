/** Trials whose notes nobody hears. */
import { Trials, type TrialsOptions } from '../../../src/worker/gates/crash-isolation.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

export function quietTrials(given: Partial<TrialsOptions> = {}): Trials {
  return new Trials({
    maxCrashes: 3,
    isolates: false,
    acksLate: (request) => request.acksLate,
    begun: () => [],
    note: async () => undefined,
    leaveWaiting: () => undefined,
    changed: () => undefined,
    logger: keepingLogger([]),
    clock: new FakeClock(),
    ...given,
  });
}
