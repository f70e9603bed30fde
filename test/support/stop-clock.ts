import { jest } from '@jest/globals';
import { onCleanup } from './cleanup.ts';

/** Stops `Date.now`, so that no wait ends during a stall. Timers still fire, but `until` no longer times out. */
export function stopClock() {
  const spy = jest.spyOn(Date, 'now').mockReturnValue(Date.now());
  onCleanup(() => spy.mockRestore());
  return spy;
}
